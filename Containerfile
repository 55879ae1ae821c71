# Holdfast with PostgreSQL and etcd. Run "npm run package" first: it builds the Debian package. See docs/guide/kubernetes.md#the-image.
# BASE is a Debian or Ubuntu image whose package sources have this major version of PostgreSQL.
ARG BASE=debian:bookworm-slim

# COPY and not a bind mount, whose contents buildah's layer cache ignores.
FROM ${BASE} AS package
COPY holdfast_*.deb /packages/
RUN dpkg-deb --extract "$(ls -v /packages/holdfast_*_"$(dpkg --print-architecture)".deb | tail -n 1)" /package

FROM ${BASE}
ARG POSTGRESQL=15
# More Debian packages, such as postgresql-15-postgis-3 or locales-all.
ARG PACKAGES=""

RUN mkdir -p /etc/postgresql-common/createcluster.d \
 && echo "create_main_cluster = false" > /etc/postgresql-common/createcluster.d/holdfast.conf \
 && apt-get update \
 && DEBIAN_FRONTEND=noninteractive apt-get install -y --no-install-recommends \
      postgresql-${POSTGRESQL} etcd-server etcd-client catatonit ca-certificates curl libatomic1 ${PACKAGES} \
 && apt-get clean \
 && rm -rf /var/lib/apt/lists/* /etc/ssl/private/ssl-cert-snakeoil.key \
 && useradd --uid 10001 --user-group --home-dir /var/lib/holdfast --shell /usr/sbin/nologin holdfast \
 && install -d -o holdfast -g holdfast /var/lib/holdfast \
 && ln -s /var/lib/holdfast/config /etc/holdfast

COPY --from=package /package/usr /usr
RUN /usr/lib/holdfast/bin/node /usr/lib/holdfast/dist/src/host/bundles/code-caches-main.js

ENV PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin
USER 10001:10001
VOLUME /var/lib/holdfast
# catatonit reaps the processes of PostgreSQL, which outlive the agent that started them.
ENTRYPOINT ["catatonit", "--"]
CMD ["sh", "-c", "exec holdfast run --from /run/holdfast 2>&1"]
