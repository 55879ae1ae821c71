#cloud-config
# The same for every host, whose short host name is its name in holdfast.yaml. See docs/guide/unattended-installation.md.
write_files:
  # It runs at every boot, so an installation continues after a reboot.
  - path: /var/lib/cloud/scripts/per-boot/holdfast
    permissions: "0700"
    content: |
      #!/bin/sh -e
      install -d -m 700 /root/holdfast && cd /root/holdfast
      # Replace these two lines with your own sources. Keep secrets out of user data, which any process on the host can request.
      curl -fsS --retry 10 --remote-name-all https://files.example.com/holdfast.deb https://files.example.com/holdfast.yaml || [ -s holdfast.yaml ]
      vault kv get -field=pem "secret/holdfast/$(hostname -s)" > new.pem && mv new.pem host.pem || [ -s host.pem ]
      # A power cut may have interrupted dpkg.
      until dpkg -s holdfast 2> /dev/null | grep -q 'ok installed'; do
        dpkg --configure -a || true
        apt-get update || true
        apt-get install -y -o DPkg::Lock::Timeout=300 ./holdfast.deb || sleep 10
      done
      holdfast install holdfast.yaml --secrets host.pem --install --wait 24h
