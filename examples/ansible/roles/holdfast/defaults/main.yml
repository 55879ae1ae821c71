# Files beside the playbook. The secrets may be encrypted with ansible-vault.
holdfast_package: holdfast.deb
holdfast_topology: holdfast.yaml
holdfast_secrets: secrets/{{ inventory_hostname }}.pem
holdfast_wait: 10m
