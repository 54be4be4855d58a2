module github.com/holdfast-go/holdfast/ci/kubernetes/etcd

go 1.26.0

require go.etcd.io/etcd/server/v3 v3.7.4
