# Gitea in one region. $1: its binary.
set -eu
# Gitea does not run as root.
if [ "$(id -u)" = 0 ]; then
  chown nobody .
  exec setpriv --reuid nobody --regid "$(id -g nobody)" --clear-groups env USER=nobody sh "$0" "$@"
fi
export HOME="$PWD/$REGION" GITEA_WORK_DIR="$PWD/$REGION"
mkdir -p "$REGION/custom/conf"
if [ ! -e installed ]; then
  "$1" --version | cut -d ' ' -f 3 >version
  for name in SECRET_KEY INTERNAL_TOKEN JWT_SECRET; do "$1" generate secret "$name" >"$name"; done
fi
cat >"$REGION/custom/conf/app.ini" <<SETTINGS
[server]
HTTP_ADDR = ${BIND:-127.0.0.1}
HTTP_PORT = $PORT
DISABLE_SSH = true
OFFLINE_MODE = true
[database]
DB_TYPE = postgres
HOST = $PGHOST:$PGPORT
NAME = $PGDATABASE
USER = $PGUSER
PASSWD = $PGPASSWORD
[security]
INSTALL_LOCK = true
SECRET_KEY = $(cat SECRET_KEY)
INTERNAL_TOKEN = $(cat INTERNAL_TOKEN)
[oauth2]
JWT_SECRET = $(cat JWT_SECRET)
JWT_SIGNING_PRIVATE_KEY_FILE = $PWD/jwt.pem
[session]
PROVIDER = db
[indexer]
ISSUE_INDEXER_TYPE = db
[repository]
ROOT = $PWD/repositories
[cron.update_checker]
ENABLED = false
[log]
LEVEL = warn
SETTINGS
if [ ! -e installed ]; then
  "$1" migrate
  "$1" admin user create --username staff --password "$USER_PASSWORD" --email staff@example.com --must-change-password=false
  touch installed
fi
exec "$1" web
