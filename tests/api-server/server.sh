# shellcheck shell=bash
# Starts the etcd and the kube-apiserver of the PATH on loopback, and points kubectl and helm at
# them. Both end with the script. There are no nodes and no controllers.

work=$(mktemp -d) servers=()

stop_servers() {
  # Their data is deleted, so a graceful stop would only take time.
  kill -KILL "${servers[@]}" 2>/dev/null || true
  wait 2>/dev/null
  rm -rf "$work"
}
trap stop_servers EXIT

fail() { echo "$*" >&2; exit 1; }

# Repeats a command until it succeeds, while both servers run.
eventually() {
  local deadline=$((SECONDS + 300))
  until "$@" >"$work/attempt.log" 2>&1; do
    if [ "$SECONDS" -gt "$deadline" ] || ! kill -0 "${servers[0]}" || ! kill -0 "${servers[-1]}"; then
      tail --lines=20 "$work"/*.log >&2
      fail "gave up on: $*"
    fi
    sleep 1
  done
}

# Until a server listens, any connection could take a port from 32768 on as its source port.
three_free_ports() {
  python3 -c 'import contextlib, random, socket
free = []
for port in random.sample(range(10000, 20000), 100):
    with contextlib.suppress(OSError), socket.create_server(("127.0.0.1", port)):
        free.append(port)
print(*free[:3])'
}

start_servers() {
  local client peer port token
  token=$(openssl rand -hex 16)
  echo "$token,admin,admin,system:masters" >"$work/tokens.csv"
  openssl req -x509 -newkey rsa:2048 -nodes -subj /CN=api-server -addext subjectAltName=IP:127.0.0.1 \
    -keyout "$work/key.pem" -out "$work/certificate.pem" 2>/dev/null
  read -r client peer port < <(three_free_ports)
  client=http://127.0.0.1:$client peer=http://127.0.0.1:$peer

  etcd --data-dir "$work/etcd" --unsafe-no-fsync \
    --listen-client-urls "$client" --advertise-client-urls "$client" --listen-peer-urls "$peer" \
    --initial-advertise-peer-urls "$peer" --initial-cluster "default=$peer" >"$work/etcd.log" 2>&1 &
  servers+=($!)
  kube-apiserver --etcd-servers "$client" --bind-address 127.0.0.1 --secure-port "$port" \
    --advertise-address 127.0.0.1 --endpoint-reconciler-type none --service-cluster-ip-range 10.96.0.0/16 \
    --tls-cert-file "$work/certificate.pem" --tls-private-key-file "$work/key.pem" \
    --token-auth-file "$work/tokens.csv" --authorization-mode RBAC --service-account-issuer api-server \
    --service-account-key-file "$work/key.pem" --service-account-signing-key-file "$work/key.pem" \
    >"$work/kube-apiserver.log" 2>&1 &
  servers+=($!)

  # No setting of the caller may lead to a real cluster.
  unset "${!HELM_@}"
  export KUBECONFIG=$work/kubeconfig KUBECACHEDIR=$work/cache
  install --mode=600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin, namespace: default}}]
clusters: [{name: test, cluster: {server: "https://127.0.0.1:$port", certificate-authority: certificate.pem}}]
users: [{name: admin, user: {token: "$token"}}]
END
  eventually kubectl get --raw /readyz --request-timeout 20s
  eventually kubectl get namespace default
}
