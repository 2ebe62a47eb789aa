// The NetworkPolicy controller of kube-router, with its flags. Without BGP and the cloud SDKs it builds in seconds.
package main

import (
	"log"
	"sync"

	"github.com/cloudnativelabs/kube-router/v2/pkg/controllers/netpol"
	"github.com/cloudnativelabs/kube-router/v2/pkg/healthcheck"
	"github.com/cloudnativelabs/kube-router/v2/pkg/options"
	"github.com/cloudnativelabs/kube-router/v2/pkg/svcip"
	"github.com/spf13/pflag"
	"k8s.io/client-go/informers"
	"k8s.io/client-go/kubernetes"
	"k8s.io/client-go/tools/cache"
	"k8s.io/client-go/tools/clientcmd"
)

func must[T any](value T, err error) T {
	if err != nil {
		log.Fatal(err)
	}
	return value
}

// watched implements netpol.Informers.
type watched struct{ pods, namespaces, policies cache.SharedIndexInformer }

func (w watched) Pods() cache.SharedIndexInformer            { return w.pods }
func (w watched) Namespaces() cache.SharedIndexInformer      { return w.namespaces }
func (w watched) NetworkPolicies() cache.SharedIndexInformer { return w.policies }

func main() {
	flags := options.NewKubeRouterConfig()
	flags.AddFlags(pflag.CommandLine)
	pflag.Parse()
	client := must(kubernetes.NewForConfig(must(clientcmd.BuildConfigFromFlags("", flags.Kubeconfig))))

	never := make(chan struct{})
	watches := informers.NewSharedInformerFactory(client, 0)
	objects := watched{
		pods:       watches.Core().V1().Pods().Informer(),
		namespaces: watches.Core().V1().Namespaces().Informer(),
		policies:   watches.Networking().V1().NetworkPolicies().Informer(),
	}
	watches.Start(never)
	watches.WaitForCacheSync(never)

	tables, sets, err := netpol.NewIPTablesHandlers(flags)
	if err != nil {
		log.Fatal(err)
	}
	ranges := must(svcip.NewValidator(svcip.Config{ClusterIPCIDRs: flags.ClusterIPCIDRs, EnableIPv4: true}))
	firewall := must(netpol.NewNetworkPolicyController(client, flags, objects, &sync.Mutex{}, nil, tables, sets, ranges, nil))

	beats := make(chan *healthcheck.ControllerHeartbeat)
	go firewall.Run(beats, never, &sync.WaitGroup{})
	// The controller blocks until each heartbeat is read.
	for range beats {
	}
}
