#!/usr/bin/env bash
# The `ocm` plugin in a real node, against a real Kubernetes API server with OCM's CRDs. About three minutes.
# No OCM controller and no kubelet runs: the script plays their part. Wants Linux, python3 and openssl.
#
# PAGI       the node (target/debug/pagi); `pagi-ocm` must be next to it
# OCM_CRDS   a folder with the CRDs of ManagedCluster and ManifestWork; without it they are downloaded
# etcd, kube-apiserver and kubectl are taken from PATH, or installed from conda-forge with micromamba.
set -euo pipefail
root=$(cd "$(dirname "$0")/../.." && pwd)
export PAGI=${PAGI:-${CARGO_TARGET_DIR:-$root/target}/debug/pagi}

kubernetes=1.34.3
programs=$root/target/interop/kubernetes-$kubernetes
PATH=$PATH:$programs/bin
if ! hash etcd kube-apiserver kubectl 2>/dev/null; then
    hash micromamba || { echo "install micromamba, or etcd, kube-apiserver and kubectl" >&2; exit 1; }
    micromamba create --yes --quiet --prefix "$programs" --channel conda-forge \
        "kubernetes-server=$kubernetes" "kubernetes-client=$kubernetes" etcd=3.4.16
fi

if [ -z "${OCM_CRDS:-}" ]; then
    release=v1.3.0
    export OCM_CRDS=$root/target/interop/ocm-$release
    mkdir -p "$OCM_CRDS"
    for crd in cluster/v1/0000_00_clusters.open-cluster-management.io_managedclusters.crd.yaml \
        work/v1/0000_00_work.open-cluster-management.io_manifestworks.crd.yaml; do
        [ -s "$OCM_CRDS/${crd##*/}" ] ||
            curl --fail --silent --show-error --location --remove-on-error --output "$OCM_CRDS/${crd##*/}" \
                "https://raw.githubusercontent.com/open-cluster-management-io/api/$release/$crd" ||
            { echo "set OCM_CRDS to a folder with OCM's CRDs" >&2; exit 1; }
    done
fi
PYTHONPATH=$root/scripts exec python3 "$root/scripts/interop/ocm.py"
