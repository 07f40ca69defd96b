//go:build e2e

package chart

// The fields of Kubernetes objects that the tests read.

type metadata struct {
	Name, UID, DeletionTimestamp string
	Generation                   int
	Labels                       map[string]string
}

type statefulSet struct {
	Metadata metadata
	Spec     struct{ Replicas int }
	Status   struct{ ObservedGeneration, Replicas, UpdatedReplicas, ReadyReplicas int }
}

type pod struct {
	Metadata metadata
	Spec     struct {
		NodeName, Hostname, Subdomain, RestartPolicy string
		InitContainers, Containers                   []container
		Volumes                                      []volume
		SecurityContext                              struct{ RunAsUser, RunAsGroup int }
	}
	Status struct{ Conditions []condition }
}

type condition struct{ Type, Status string }

type container struct {
	Name string
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef     struct{ FieldPath string }
			SecretKeyRef struct{ Name, Key string }
		}
	}
	Ports []struct {
		Name          string
		ContainerPort int
	}
	VolumeMounts                                []struct{ Name, MountPath string }
	StartupProbe, LivenessProbe, ReadinessProbe *probe
}

type probe struct{ HTTPGet struct{ Path, Port string } }

type volume struct {
	Name      string
	ConfigMap *struct{ Name string }
	Secret    *struct {
		SecretName string
		Items      []struct{ Key, Path string }
	}
	PersistentVolumeClaim *struct{ ClaimName string }
}

type service struct {
	Metadata metadata
	Spec     struct {
		Selector                 map[string]string
		PublishNotReadyAddresses bool
		Ports                    []struct {
			Port, NodePort int
			TargetPort     any
		}
	}
}

// port returns the number of a named port, or 0.
func (c container) port(name string) int {
	for _, p := range c.Ports {
		if p.Name == name {
			return p.ContainerPort
		}
	}
	return 0
}

// reaches reports whether the pod is an endpoint of the service.
func (s service) reaches(p pod, ready bool) bool {
	for key, value := range s.Spec.Selector {
		if p.Metadata.Labels[key] != value {
			return false
		}
	}
	return ready || s.Spec.PublishNotReadyAddresses
}
