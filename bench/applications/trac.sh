# Trac in one region. $1: the directory with trac-admin and tracd.
set -eu
if [ ! -e installed ]; then
  "$1/tracd" --version | cut -d ' ' -f 2 >version
  # Without host and password, libpq takes them from PGHOST, PGPORT and PGPASSWORD. Trac keeps sessions in the database.
  "$1/trac-admin" project initenv project "postgres://$PGUSER@/$PGDATABASE" >/dev/null
  "$1/trac-admin" project config set logging log_type stderr
  "$1/trac-admin" project config set logging log_level WARNING
  hash=$(printf %s "$USER_PASSWORD" | openssl sha1 -binary | base64)
  echo "staff:{SHA}$hash" >users
  touch installed
fi
[ -e "$REGION" ] || cp -R project "$REGION"
exec "$1/tracd" --single-env --hostname 127.0.0.1 --port "$PORT" --basic-auth "*,$PWD/users,trac" "$REGION"
