package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/api/client"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/spec"
	"github.com/novaplan/novaplan/spec/lang"
)

// BenchmarkSpecEdits reports how many spec edits three servers plan and approve per second, and the latency from plan
// request to acknowledgement. Each edit changes one instance and is executed while later edits proceed. The latency
// includes replanning after a concurrent edit.
func BenchmarkSpecEdits(b *testing.B) {
	for _, clients := range []int{1, 8} {
		b.Run(fmt.Sprintf("clients=%d", clients), func(b *testing.B) {
			addresses := threeServers(b)
			dir := b.TempDir()
			text := strings.ReplaceAll(strings.ReplaceAll(fixture.FourHostFleet, "SHARED", "true"), "count    = 10",
				"count    = 100")
			if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), []byte(text), 0o600); err != nil {
				b.Fatal(err)
			}
			folder, diags := lang.Load(b.Context(), dir, lang.Options{})
			if diags.HasErrors() {
				b.Fatal(diags)
			}
			editors := make([]*editor, clients)
			for i := range editors {
				editors[i] = newEditor(b, addresses, folder.Spec)
			}
			awaitLeader(b, editors[0].api)
			editors[0].edit(0) // creates all instances
			work := make(chan int)
			var running sync.WaitGroup
			for _, e := range editors {
				running.Go(func() {
					for n := range work {
						e.edit(n)
					}
				})
			}
			n := 0
			for b.Loop() {
				n++
				work <- n
			}
			close(work)
			running.Wait()
			elapsed := b.Elapsed()
			var took []time.Duration
			for _, e := range editors {
				took = append(took, e.took...)
			}
			slices.Sort(took)
			b.ReportMetric(float64(n)/elapsed.Seconds(), "applies/s")
			b.ReportMetric(float64(took[len(took)/2].Microseconds())/1000, "median-ms")
			b.ReportMetric(float64(took[len(took)*99/100].Microseconds())/1000, "p99-ms")
		})
	}
}

// editor is a client that applies spec edits.
type editor struct {
	b    *testing.B
	api  *client.Client
	spec *spec.Spec
	took []time.Duration
}

func newEditor(b *testing.B, addresses []string, s *spec.Spec) *editor {
	b.Helper()
	c, err := client.Remote{Addresses: addresses}.Open()
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(c.Close)
	own := *s
	own.Instances = slices.Clone(s.Instances)
	return &editor{b: b, api: c, spec: &own}
}

// edit changes one instance, and returns when that is acknowledged.
func (e *editor) edit(n int) {
	e.spec.Instances[n%len(e.spec.Instances)].Metadata = map[string]string{"n": fmt.Sprint(n)}
	encoded, err := api.EncodeSpec(e.spec)
	if err != nil {
		e.b.Error(err)
		return
	}
	begun := time.Now()
	for {
		p, err := e.api.Plan(e.b.Context(), wire.PlanRequest{Spec: encoded})
		if err != nil {
			e.b.Error(err)
			return
		}
		approved := false
		err = e.api.Apply(e.b.Context(), wire.ApplyRequest{Spec: encoded, Base: p.Base, Digest: p.Digest},
			func(event wire.Event) error {
				approved = approved || event.Type == wire.EventApproved
				if approved {
					return errAcknowledged
				}
				return nil
			})
		switch {
		case approved:
			e.took = append(e.took, time.Since(begun))
			return
		case err != nil:
			e.b.Error(err)
			return
		}
	}
}

var errAcknowledged = errors.New("the rest needs no witness")

// threeServers starts three servers of simulated hosts, and returns the addresses of their sockets.
func threeServers(b *testing.B) (sockets []string) {
	dir := b.TempDir()
	addresses := make([]string, 3)
	for i := range addresses {
		addresses[i] = tooltest.ReserveAddress()
	}
	for i, address := range addresses {
		name := fmt.Sprintf("n%d", i+1)
		conf := filepath.Join(dir, name+".hcl")
		text := fmt.Sprintf("name = %q\nmode = \"sim\"\ndata_dir = %[1]q\nsim_dir = \"hosts\"\naddress = %q\n"+
			"bootstrap_expect = 3\nretry_join = [\"%s\"]\n",
			name, address, strings.Join(addresses, `", "`))
		if err := os.WriteFile(conf, []byte(text), 0o600); err != nil {
			b.Fatal(err)
		}
		sockets = append(sockets, filepath.Join(dir, name, "sock"))
		serve(b, conf)
	}
	return sockets
}

func serve(b testing.TB, conf string) {
	server := exec.Command("/proc/self/exe", "server", "-config", conf)
	server.Args[0] = "novaplan"
	server.SysProcAttr = &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	server.Env = append(os.Environ(), "HOME="+filepath.Dir(conf))
	if err := server.Start(); err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() {
		_ = server.Process.Kill()
		_ = server.Wait()
	})
}

// awaitLeader returns when a leader answers.
func awaitLeader(b testing.TB, c *client.Client) {
	ctx, cancel := context.WithTimeout(b.Context(), time.Minute)
	defer cancel()
	if err := tooltest.Retry(10*time.Millisecond, time.Minute, func() error {
		_, err := c.Settings(ctx)
		return err
	}); err != nil {
		b.Fatal(err)
	}
}
