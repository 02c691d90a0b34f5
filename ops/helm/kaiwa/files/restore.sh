# Restores a backup into the first pod's empty volume. The other pods then join that node.
set -eu
cd /var/lib/kaiwa
if [ "${POD_NAME##*-}" != 1 ] || [ -e data ]; then
  exit 0
fi

# If only this pod lost its volume, a restore would start a second cluster with old data.
for host in $OTHER_SEEDS; do
  until status=$(kaiwa cluster status --json --admin "$ADMIN_SCHEME://$host:9000"); do
    sleep 2
  done
  case "$status" in
    *'"cluster": null'*) ;;
    *) echo "$host already belongs to a cluster, so nothing is restored"; exit 0 ;;
  esac
done

rm -rf restoring
KAIWA_NODE__DATA_DIR="$PWD/restoring" kaiwa restore "$RESTORE_LOCATION" ${RESTORE_TIME:+--time "$RESTORE_TIME"} \
  --config /etc/kaiwa/node.toml --node "$(cat node-id)=$KAIWA_NODE__CLUSTER_ADVERTISE" "$@"
mv restoring data
sync .
