package client_test

import (
	"context"
	"errors"
	"fmt"
	"log"
	"net/http/httptest"
	"os"
	"testing/fstest"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/api/auth"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/spec/lang"
)

// folder stands for os.DirFS("fleet").
var folder = fstest.MapFS{
	".git/HEAD": {Data: []byte("\xff")},
	"fleet.np.hcl": {Data: []byte(`variable "webs" { default = 1 }
host "kvm1" { uri = "sim://kvm1" }
flavor "small" {
  vcpus = 1
  ram   = "1GiB"
  disk  = "5GiB"
}
image "debian" { source = "https://images.example.org/debian.qcow2" }
network "lan" { bridge = "br0" }
instance "web" {
  count  = var.webs
  flavor = flavor.small
  image  = image.debian
  nic { network = network.lan }
}`)},
}

// Plan a folder, apply that plan, and list the result.
func Example() {
	address, token, stop := startServer()
	defer stop()

	ctx := context.Background()
	c, err := client.Remote{Addresses: []string{address}, Token: token}.Open()
	check(err)
	defer c.Close()

	written, err := client.ReadFolder(folder)
	check(err)
	written.Variables = map[string]string{"webs": "3"}
	plan, err := c.Plan(ctx, wire.PlanRequest{Written: written})
	check(err)

	approval := wire.ApplyRequest{Written: written, Base: plan.Base, Digest: plan.Digest}
	check(c.Apply(ctx, approval, func(e wire.Event) error {
		if e.Type == wire.EventSettled {
			fmt.Println("failed:", len(e.Result.Failed))
		}
		return nil
	}))

	for query := (client.ListQuery{Host: "kvm1", Limit: 2}); ; {
		page, err := c.ListInstances(ctx, query)
		check(err)
		for _, in := range page.Instances {
			fmt.Println(in.Address, in.State)
		}
		query.Next = page.Next
		if query.Next == "" {
			break
		}
	}
	host, err := c.Host(ctx, "host.kvm1")
	check(err)
	fmt.Println(host.Name, "has", host.Instances)
	// Output:
	// failed: 0
	// instance.web[0] running
	// instance.web[1] running
	// instance.web[2] running
	// kvm1 has 3
}

// A spec with mistakes is refused with all of them.
func ExampleClient_Plan_mistakes() {
	address, token, stop := startServer()
	defer stop()

	c, err := client.Remote{Addresses: []string{address}, Token: token}.Open()
	check(err)
	defer c.Close()

	files := map[string]string{"hosts.np.hcl": "host \"a\" {}\nhost \"b\" {}\n"}
	_, err = c.Plan(context.Background(), wire.PlanRequest{Written: wire.Written{Files: files}})
	if problem, ok := errors.AsType[*wire.Problem](err); ok {
		for _, d := range problem.Diagnostics {
			fmt.Println(d.File, d.Line, d.Severity)
		}
	}
	// Output:
	// hosts.np.hcl 1 error
	// hosts.np.hcl 2 error
}

// A refusal has a code for programs and a message for people.
func ExampleClient_Image() {
	address, token, stop := startServer()
	defer stop()

	c, err := client.Remote{Addresses: []string{address}, Token: token}.Open()
	check(err)
	defer c.Close()

	_, err = c.Image(context.Background(), "image.alpine")
	if refusal, ok := errors.AsType[*wire.Error](err); ok && refusal.Code == wire.CodeNotFound {
		fmt.Println(refusal.Message)
	}
	// Output: there is no image.alpine, neither in the spec nor in the record
}

func check(err error) {
	if err != nil {
		log.Panic(err)
	}
}

// startServer stands for novaplan server with simulated hosts, and returns an operator's token.
func startServer() (address, token string, stop func()) {
	ctx, cancel := context.WithCancel(context.Background())
	record := cluster.NewMemory(state.Sim)
	images := &disk.Images{Source: disk.Simulated{}, Cache: disk.NewCache(disk.CacheOptions{})}
	controller := reconcile.New(record, sim.New(sim.Options{}),
		reconcile.Options{Images: reconcile.Images{Images: images}})
	id, token, hash := auth.NewToken()
	_, err := record.Propose(ctx,
		state.Command{CreateToken: &state.CreateToken{ID: id, Name: "example", Role: state.Operator, Hash: hash}})
	check(err)
	ended := make(chan error)
	go func() { ended <- controller.Run(ctx) }()
	server := httptest.NewServer(api.New(api.Ports{
		Planner: controller, Executor: controller, Record: record, Shared: true,
		LastObservation: controller.LastObservation, EvaluateUpload: evaluate,
	}))
	return server.URL, token, func() {
		server.Close()
		cancel()
		<-ended
		_ = controller.Close()
	}
}

// evaluate evaluates the examples' files in this process. A real server uses a child process.
func evaluate(ctx context.Context, u api.Upload) (*api.Evaluated, error) {
	dir, err := os.MkdirTemp("", "example")
	check(err)
	defer os.RemoveAll(dir)
	for name, text := range u.Files {
		check(os.WriteFile(dir+"/"+name, []byte(text), 0o600))
	}
	loaded, diags := lang.Load(ctx, dir, lang.Options{Vars: u.Variables})
	if !diags.HasErrors() {
		return &api.Evaluated{Spec: loaded.Spec}, nil
	}
	result := &api.Evaluated{}
	for _, d := range lang.ToJSON(diags, loaded.Files).Diagnostics {
		result.Diagnostics = append(result.Diagnostics,
			wire.Diagnostic{Severity: d.Severity, Summary: d.Summary, File: d.Range.Filename, Line: d.Range.Start.Line})
	}
	return result, nil
}
