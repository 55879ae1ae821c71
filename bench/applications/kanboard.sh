# Kanboard in one region, in PHP's own web server. $1: its directory. Users log in to its initial account.
set -eu
# Kanboard reads DB_HOSTNAME and the like, and keeps sessions in the database. It does not accept a URL that begins with postgresql://.
unset DATABASE_URL
export DB_DRIVER=postgres DATA_DIR="$PWD/$REGION" LOG_DRIVER=stderr PHP_CLI_SERVER_WORKERS=4
# Otherwise every request begins with CREATE TABLE IF NOT EXISTS.
export DB_RUN_MIGRATIONS=false
mkdir -p "$DATA_DIR"
if [ ! -e installed ]; then
  php "$1/cli" db:migrate
  sed -n '1s/^Version \([^ ]*\).*/\1/p' "$1/ChangeLog" >version
  touch installed
fi
exec php -q -d opcache.enable_cli=1 -S "127.0.0.1:$PORT" -t "$1"
