# /etc/holdfast/commands.yaml on both database hosts (docs/guide/whole-application.md).
uploads:
  run: [/usr/local/bin/directory.sh, /srv/shop/media, /var/lib/shop/holdfast-uploads]
  as: shop
valkey:
  run: [/usr/local/bin/valkey-role.sh, "6379", /var/lib/shop/holdfast-valkey]
  as: shop
worker:
  run: [/bin/sh, -c, "set -a; . /etc/shop/env; exec celery -A shop worker"]
  as: shop
  directory: /srv/shop
scheduler:
  run: [/bin/sh, -c, "set -a; . /etc/shop/env; exec celery -A shop beat --schedule /var/lib/shop/schedule"]
  as: shop
  directory: /srv/shop
