// Package chart contains only tests, of the Helm chart in release/chart. ".ci/run helm" installs the
// tools and runs them. Without the flags they are skipped:
//
//	go test -tags e2e ./internal/checks/chart -tools DIRECTORY -kserver PROGRAM
//
// DIRECTORY holds helm, etcd, kube-apiserver and kube-controller-manager. These are real, so Helm's
// hooks and the controllers of StatefulSets and Jobs decide which pods exist, and when.
//
// The tests named TestPods... run in real pods, on the node of .ci/pods.sh; ".ci/run pods" starts it. They
// need root, so the others use no container runtime: the type kubelet stands in for the scheduler, the
// kubelet and the cluster's DNS. It runs each container as a process in a user namespace, whose root
// directory has only kserver and the pod's volumes. Arguments, environment and files are those of the pod,
// with one exception: listeners on all interfaces are bound to a loopback address that only this pod has.
package chart
