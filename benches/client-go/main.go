// Command client-go elects a leader as Kubernetes components do, for benchmarks and tests alongside redleader. It runs
// in a pod, accepts the command line of `redleader run`, and logs the same events.
package main

import (
	"context"
	"flag"
	"fmt"
	"io"
	"log"
	"os"
	"os/signal"
	"sync"
	"time"

	"golang.org/x/sys/unix"
	"k8s.io/client-go/rest"
	clientcmd "k8s.io/client-go/tools/clientcmd/api"
	"k8s.io/client-go/tools/leaderelection"
	"k8s.io/client-go/tools/leaderelection/resourcelock"
	"k8s.io/klog/v2"
)

var (
	identity = flag.String("identity", "", "this replica's name")
	lease    = flag.String("lease", "", "the Lease, in the pod's namespace")
	ttl      = flag.Duration("ttl", 15*time.Second, "its duration; the other times keep their default proportions")
	release  = flag.Bool("release", false, "set ReleaseOnCancel")
	stopsIn  = flag.Duration("stops-in", 0, "how long the work goes on after SIGTERM has cancelled the election")
	lines    = flag.String("lines", "", "a file that the work writes to, as tests/programs/witness does")
	plugin   = flag.String("plugin", "", "a credential plugin to use instead of the service account's token")
)

func main() {
	for _, ignored := range []string{"lock", "listen", "log-format"} {
		flag.String(ignored, "", "ignored")
	}
	check(flag.CommandLine.Parse(os.Args[2:]))
	klog.LogToStderr(false)
	klog.SetOutput(io.Discard)
	stopped, _ := signal.NotifyContext(context.Background(), unix.SIGTERM)
	election, cancel := context.WithCancel(context.Background())
	var working sync.WaitGroup
	config := configure(func(leading context.Context) {
		working.Go(func() { work(leading, stopped) })
	})
	go func() {
		<-stopped.Done()
		if *stopsIn == 0 {
			working.Wait()
		}
		cancel()
	}()
	for election.Err() == nil {
		leaderelection.RunOrDie(election, config)
	}
	working.Wait()
}

func configure(lead func(context.Context)) leaderelection.LeaderElectionConfig {
	api, err := rest.InClusterConfig()
	check(err)
	if *plugin != "" {
		api.BearerToken, api.BearerTokenFile = "", ""
		api.ExecProvider = &clientcmd.ExecConfig{
			APIVersion:      "client.authentication.k8s.io/v1",
			Command:         *plugin,
			InteractiveMode: clientcmd.NeverExecInteractiveMode,
		}
	}
	namespace, err := os.ReadFile("/var/run/secrets/kubernetes.io/serviceaccount/namespace")
	check(err)
	deadline, own := *ttl*2/3, resourcelock.ResourceLockConfig{Identity: *identity}
	lock, err := resourcelock.NewFromKubeconfig(resourcelock.LeasesResourceLock, string(namespace), *lease, own, api, deadline)
	check(err)
	return leaderelection.LeaderElectionConfig{
		Lock:            lock,
		LeaseDuration:   *ttl,
		RenewDeadline:   deadline,
		RetryPeriod:     deadline / 5,
		ReleaseOnCancel: *release,
		Callbacks: leaderelection.LeaderCallbacks{
			OnStartedLeading: lead,
			OnStoppedLeading: func() {},
			OnNewLeader:      func(string) { tell("holder changed", 0) },
		},
	}
}

// work lasts for one leadership. Client-go has no token, so the time of the election stands in for one.
func work(leading, stopped context.Context) {
	token := time.Now().UnixMicro()
	tell("elected", token)
	defer tell("stepped down", token)
	for leading.Err() == nil && stopped.Err() == nil {
		write(token)
		select {
		case <-leading.Done():
		case <-stopped.Done():
		case <-time.After(100 * time.Millisecond):
		}
	}
	for until := time.Now().Add(*stopsIn); time.Now().Before(until); time.Sleep(100 * time.Millisecond) {
		write(token)
	}
}

func write(token int64) {
	if *lines == "" {
		return
	}
	file, err := os.OpenFile(*lines, os.O_WRONLY|os.O_APPEND|os.O_CREATE, 0o644)
	check(err)
	defer file.Close()
	_, err = fmt.Fprintln(file, bootMicros(), token, *identity, os.Getpid())
	check(err)
}

func tell(message string, token int64) {
	fmt.Fprintf(os.Stderr, `{"message":%q,"token":%d,"boot_ms":%d}`+"\n", message, token, bootMicros()/1000)
}

func bootMicros() int64 {
	var now unix.Timespec
	check(unix.ClockGettime(unix.CLOCK_BOOTTIME, &now))
	return now.Nano() / 1000
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}
