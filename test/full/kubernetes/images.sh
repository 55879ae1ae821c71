# images.sh CONTAINERFILE CONTEXT TAG: builds the images without a registry, and imports them for the kubelet. Runs under isolate.sh.
# In a directory that was used before, only the layer with Holdfast is built again.
set -eu
parts=/opt/holdfast-kubernetes
export BUILDAH_ISOLATION=chroot STORAGE_DRIVER=overlay
containerd -c "$(dirname "$0")/containerd.toml" > /var/log/import.log 2>&1 &

import() {
  rm -f /var/tmp/image.tar
  buildah push -q "localhost/$1" "docker-archive:/var/tmp/image.tar:localhost/$1"
  ctr -n k8s.io images import /var/tmp/image.tar
}

if [ ! -e /var/base-images ]; then
  container=$(buildah from scratch)
  buildah add -q "$container" $parts/base.tar /
  buildah commit -q "$container" localhost/base:1
  buildah run "$container" sh -c 'apt-get install -qq --no-install-recommends git > /dev/null 2>&1 && apt-get clean'
  buildah add -q "$container" $parts/bin/gitea /usr/bin/
  buildah commit -q --rm "$container" localhost/gitea:1
  import gitea:1

  container=$(buildah from scratch)
  buildah add -q "$container" /usr/bin/catatonit /
  buildah config --entrypoint '["/catatonit", "-P"]' "$container"
  buildah commit -q --rm "$container" localhost/pause:1
  import pause:1
  touch /var/base-images
fi

buildah bud --layers --pull-never --build-arg BASE=localhost/base:1 -t "localhost/holdfast:$3" -f "$1" "$2" > /var/log/build.log 2>&1 ||
  { tail -n 30 /var/log/build.log; exit 1; }
# The image has this package, and not an earlier one from the layer cache.
container=$(buildah from --pull-never "localhost/holdfast:$3")
dpkg-deb --fsys-tarfile "$2"/holdfast_*.deb | tar -x -C /run ./usr/lib/holdfast/dist
diff -rq -x "*.cache" /run/usr/lib/holdfast/dist "$(buildah mount "$container")/usr/lib/holdfast/dist"
buildah run "$container" holdfast --version
buildah rm "$container"
import "holdfast:$3"
ctr -n k8s.io images tag --force "localhost/holdfast:$3" "localhost/holdfast:$3-again"
