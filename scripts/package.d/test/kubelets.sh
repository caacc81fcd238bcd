#!/usr/bin/env bash
# kubelets.sh DIRECTORY IMAGES.tar CNI_DIRECTORY: starts a control plane at 10.77.0.1, and three machines with a kubelet,
# containerd and kube-proxy. Only for box.sh. Writes DIRECTORY/admin.conf. Limits on memory and processors are not enforced.

set -euo pipefail
K=$1 IMAGES=$2 CNI=$3
export KUBECONFIG=$K/admin.conf

daemon() { setsid "${@:2}" </dev/null >"$K/$1.log" 2>&1 & }

control_plane() {
    local token
    mkdir -p "$K"
    ip link add br0 up type bridge
    ip address add 10.77.0.1/24 dev br0
    echo 1 >/proc/sys/net/ipv4/ip_forward
    openssl genrsa -out "$K/sa.key" 2048
    token=$(openssl rand -hex 16)
    echo "$token,admin,1,system:masters" >"$K/tokens"
    daemon etcd etcd --data-dir /run/etcd --log-level error
    daemon api kube-apiserver --etcd-servers http://127.0.0.1:2379 --cert-dir "$K/certs" --advertise-address 10.77.0.1 \
        --token-auth-file "$K/tokens" --service-account-key-file "$K/sa.key" --service-account-signing-key-file "$K/sa.key" \
        --service-account-issuer https://kubernetes.default.svc --service-cluster-ip-range 10.96.0.0/24 \
        --kubelet-preferred-address-types InternalIP --authorization-mode RBAC
    install -m 600 /dev/stdin "$KUBECONFIG" <<END
apiVersion: v1
kind: Config
current-context: test
contexts: [{name: test, context: {cluster: test, user: admin}}]
users: [{name: admin, user: {token: "$token"}}]
clusters: [{name: test, cluster: {server: "https://10.77.0.1:6443", certificate-authority: "$K/certs/apiserver.crt"}}]
END
    timeout 120 sh -c 'until kubectl get --raw /readyz 2>/dev/null; do sleep 1; done'
    daemon controllers kube-controller-manager --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0 \
        --service-account-private-key-file "$K/sa.key" --root-ca-file "$K/certs/apiserver.crt" --flex-volume-plugin-dir "$K/flex"
    daemon scheduler kube-scheduler --kubeconfig "$KUBECONFIG" --leader-elect=false --secure-port 0
    daemon dns python3 "$(dirname "$0")/dns.py"
    kubectl create -f - <<END
apiVersion: storage.k8s.io/v1
kind: StorageClass
metadata: {name: local, annotations: {storageclass.kubernetes.io/is-default-class: "true"}}
provisioner: kubernetes.io/no-provisioner
volumeBindingMode: WaitForFirstConsumer
END
}

# volumes NUMBER: enough for all claims of the test, because nothing provides further ones.
volumes() {
    local name
    for name in node"$1"-{1..12}; do
        mkdir -p "$K/volumes/$name"
        cat <<END
---
apiVersion: v1
kind: PersistentVolume
metadata: {name: $name}
spec:
  capacity: {storage: 20Gi}
  accessModes: [ReadWriteOnce]
  storageClassName: local
  local: {path: $K/volumes/$name}
  nodeAffinity:
    required: {nodeSelectorTerms: [{matchExpressions: [{key: kubernetes.io/hostname, operator: In, values: [node$1]}]}]}
END
    done | kubectl create -f -
}

# machine NUMBER
machine() {
    local name=node$1 own=$K/node$1 address=10.77.0.1$1
    mkdir -p "$own"/{cni,lib,log,kernel} "/sys/fs/cgroup/$name"
    ip netns add "$name"
    ip link add "$name" up master br0 type veth peer name eth0 netns "$name"
    ip route add "10.78.$1.0/24" via "$address"
    cat >"$own/cni/10.conflist" <<END
{"cniVersion": "0.4.0", "name": "pods", "plugins": [{"type": "bridge", "isDefaultGateway": true, "hairpinMode": true,
 "ipam": {"type": "host-local", "subnet": "10.78.$1.0/24"}}]}
END
    cat >"$own/containerd.toml" <<END
version = 2
disabled_plugins = ["io.containerd.internal.v1.opt"]
[plugins."io.containerd.grpc.v1.cri"]
sandbox_image = "docker.io/library/pause:1"
disable_cgroup = true
disable_apparmor = true
restrict_oom_score_adj = true
cni = {bin_dir = "$CNI", conf_dir = "$own/cni"}
END
    cat >"$own/kubelet.yaml" <<END
kind: KubeletConfiguration
apiVersion: kubelet.config.k8s.io/v1beta1
authentication: {anonymous: {enabled: true}, webhook: {enabled: false}}
authorization: {mode: AlwaysAllow}
cgroupsPerQOS: false
enforceNodeAllocatable: []
failSwapOn: false
oomScoreAdj: 0
maxOpenFiles: $(ulimit -H -n)
protectKernelDefaults: true
localStorageCapacityIsolation: false
evictionHard: {nodefs.available: "0%"}
imageGCHighThresholdPercent: 100
clusterDNS: [10.77.0.1]
clusterDomain: cluster.local
resolvConf: ""
volumePluginDir: $own/flex
END
    cat >"$own/start" <<END
set -e
hostname $name
mount --make-rprivate /
mount -t tmpfs tmpfs /run
mount --bind $own/log /var/log
mount --bind $own/lib /var/lib
umount --lazy /sys/fs/cgroup
mount -t cgroup2 none /sys/fs/cgroup
# The kubelet wants these values, and must not set them for the real machine.
for setting in vm/overcommit_memory=1 vm/panic_on_oom=0 kernel/panic=10 kernel/panic_on_oops=1; do
    file=$own/kernel/\${setting#*/}
    echo \${setting#*=} >\$file
    mount --bind \$file /proc/sys/\${setting%=*}
done
mount --make-rshared /
ip link set lo up
ip link set eth0 up
ip address add $address/24 dev eth0
ip route add default via 10.77.0.1
echo 1 >/proc/sys/net/ipv4/ip_forward
containerd -c $own/containerd.toml >$own/containerd.log 2>&1 &
until ctr version >/dev/null 2>&1; do sleep 0.5; done
ctr -n k8s.io images import $IMAGES
kube-proxy --kubeconfig $KUBECONFIG --conntrack-max-per-core 0 --conntrack-tcp-timeout-established 0 \\
    --conntrack-tcp-timeout-close-wait 0 --oom-score-adj 0 >$own/proxy.log 2>&1 &
exec kubelet --config $own/kubelet.yaml --kubeconfig $KUBECONFIG --node-ip $address \\
    --node-labels topology.kubernetes.io/zone=zone$1
END
    # shellcheck disable=SC2016
    daemon "$name" sh -c 'echo $$ >/sys/fs/cgroup/$0/cgroup.procs; exec nsenter --net=/run/netns/$0 unshare -muC bash $1/start' \
        "$name" "$own"
    volumes "$1"
}

control_plane
for number in 1 2 3; do machine $number; done
timeout 300 sh -c 'until kubectl wait --for condition=Ready node/node1 node/node2 node/node3 2>/dev/null; do sleep 1; done'
