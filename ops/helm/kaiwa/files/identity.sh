# Writes the node's ID and a new certificate to /etc/kaiwa. Only this container has the CA's key.
set -eu

# Raft forbids reusing an ID after its data is lost, so the ID belongs to the volume: the pod's number and six random digits.
cd /var/lib/kaiwa
if [ ! -s node-id ]; then
  echo "${POD_NAME##*-}$(shuf -i 100000-999999 -n 1)" > node-id
  sync node-id .
fi
id=$(cat node-id)

issued=$(mktemp -d)
ln -s /run/kaiwa-ca/tls.crt "$issued/ca.pem"
ln -s /run/kaiwa-ca/tls.key "$issued/ca.key"
kaiwa cluster certs --dir "$issued" --node "$id"
install -m 600 "$issued/ca.pem" "$issued/node-$id.pem" "$issued/node-$id.key" /etc/kaiwa
rm -r "$issued"

# Release 1.0 does not know this setting, so voters omit it.
role=
if [ "${POD_NAME##*-}" -gt "${VOTERS:-99}" ]; then
  role="non_voting = true"
fi

cat > /etc/kaiwa/node.toml <<END
[node]
id = $id
$role
data_dir = "/var/lib/kaiwa/data"
cluster_listen = "0.0.0.0:7000"
api_listen = "0.0.0.0:8000"
admin_listen = "0.0.0.0:9000"

[tls]
ca_file = "/etc/kaiwa/ca.pem"
cert_file = "/etc/kaiwa/node-$id.pem"
key_file = "/etc/kaiwa/node-$id.key"
END
