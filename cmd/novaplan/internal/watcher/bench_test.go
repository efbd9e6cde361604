package watcher

import (
	"bytes"
	"context"
	"fmt"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/fixture"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// firstCall is a driver that notes the time of the first call to a host after it is armed.
type firstCall struct {
	hypervisor.Driver
	calls chan time.Time
}

func (d *firstCall) Open(ctx context.Context, target hypervisor.Target) (hypervisor.Host, error) {
	h, err := d.Driver.Open(ctx, target)
	if err != nil {
		return nil, err
	}
	return &tracedHost{Host: h, calls: d.calls}, nil
}

type tracedHost struct {
	hypervisor.Host
	calls chan time.Time
}

// ListDomains is the first call of an observation.
func (h *tracedHost) ListDomains(ctx context.Context) ([]hypervisor.Domain, error) {
	select {
	case h.calls <- time.Now():
	default:
	}
	return h.Host.ListDomains(ctx)
}

// BenchmarkSaveToFirstCall reports the time from saving a file to the first resulting call to a host, excluding the
// debounce. It covers the notification, evaluation in a child process, and reaching the hosts.
func BenchmarkSaveToFirstCall(b *testing.B) {
	for _, instances := range []int{10, 10_000} {
		b.Run(fmt.Sprintf("instances=%d", instances), func(b *testing.B) { saveToFirstCall(b, instances) })
	}
}

func saveToFirstCall(b *testing.B, instances int) {
	dir := b.TempDir()
	save := func(n int) {
		text := bytes.ReplaceAll([]byte(fixture.FourHostFleet), []byte("SHARED"), []byte("true"))
		text = bytes.ReplaceAll(text, []byte("count    = 10"), fmt.Appendf(nil, "count    = %d", instances))
		text = bytes.ReplaceAll(text, []byte("n = count.index"), fmt.Appendf(nil, "n = %d", n))
		if err := os.WriteFile(filepath.Join(dir, "f.np.hcl"), text, 0o600); err != nil {
			b.Fatal(err)
		}
	}
	save(0)
	calls := make(chan time.Time, 1)
	driver := &firstCall{Driver: sim.New(sim.Options{}), calls: calls}
	c := &cli.Context{In: bytes.NewReader(nil), Out: &bytes.Buffer{}, Err: &bytes.Buffer{}}
	const quiet = 20 * time.Millisecond
	w := newWatcher(c, dir, &Options{AutoApply: "none", Parallelism: 10, Debounce: quiet}) // only plans
	w.openSession = func(_ context.Context, p connect.Location) (*connect.Session, error) {
		local := connect.NewController(cluster.NewMemory(state.Sim), simulatedBackend(driver), reconcile.Options{}, p)
		w.enableDriftControl(local)
		return local.NewSession(), nil
	}
	ctx, cancel := context.WithCancel(b.Context())
	w.base = ctx
	signals := make(chan os.Signal)
	ended := make(chan error, 1)
	go func() { _ = w.folder.Watcher.Run(ctx) }()
	go func() { ended <- w.loop(ctx, w.folder.Watcher.Folders(), signals, cancel) }()
	idle := func() { // waits until the watcher's single goroutine is watching again
		for done := false; !done; {
			select {
			case w.answers.Lines <- cli.Answer{}:
				done = true
			case <-calls:
			}
		}
		select {
		case <-calls:
		default:
		}
	}
	<-calls
	idle()
	var took time.Duration
	n := 0
	for b.Loop() {
		n++
		save(n)
		began := time.Now()
		took += (<-calls).Sub(began) - quiet
		idle()
	}
	b.ReportMetric(float64(took.Microseconds())/float64(n)/1000, "ms-beyond-debounce/op")
	signals <- os.Interrupt
	<-ended
	cancel()
	w.close()
}
