package timed

import (
	"bytes"
	"context"
	"errors"
	"io"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

var errStop = errors.New("stop")

// slowHost returns a simulated host that answers each call after an hour.
func slowHost(t *testing.T) hypervisor.Host {
	world := sim.New(sim.Options{})
	host, err := world.Open(t.Context(), hypervisor.Target{Name: "a", URI: "sim://a"})
	if err != nil {
		t.Fatal(err)
	}
	world.Inject(sim.Fault{Kind: sim.Delay, After: time.Hour})
	t.Cleanup(func() { <-time.After(2 * time.Hour) }) // The calls that were given up still take effect.
	return host
}

// patientHost has timeouts of its own, which add up to six minutes.
type patientHost struct{ hypervisor.Host }

func (patientHost) Timeouts() hypervisor.Timeouts {
	return hypervisor.Timeouts{Connect: time.Minute, Read: 2 * time.Minute, Measure: 3 * time.Minute}
}

func listDomains(ctx context.Context, h hypervisor.Host) error {
	_, err := h.ListDomains(ctx)
	return err
}

func pivot(ctx context.Context, h hypervisor.Host) error {
	return h.PivotDisk(ctx, "u", hypervisor.Mirror{})
}

func start(ctx context.Context, h hypervisor.Host) error { return h.StartDomain(ctx, "u") }

func download(ctx context.Context, h hypervisor.Host) error {
	return h.DownloadVolume(ctx, hypervisor.Pool{Path: "/p"}, "disk", io.Discard, nil)
}

func TestHowLongACallIsAwaited(t *testing.T) {
	short := Limits{Call: time.Second, Slow: time.Minute}
	for name, c := range map[string]struct {
		call      func(context.Context, hypervisor.Host) error
		limits    Limits
		isPatient bool
		isAborted bool // after ten seconds
		want      time.Duration
		wantStop  bool
	}{
		"short call":           {call: listDomains, limits: short, want: time.Second},
		"slow call":            {call: pivot, limits: short, want: time.Minute},
		"default":              {call: listDomains, want: DefaultCall},
		"negative limit":       {call: pivot, limits: Limits{Slow: -1}, want: DefaultSlow},
		"host's own timeouts":  {call: listDomains, limits: short, isPatient: true, want: 6 * time.Minute},
		"start":                {call: start, limits: short, want: time.Hour},
		"copy":                 {call: download, limits: short, want: time.Hour},
		"aborted copy":         {call: download, isAborted: true, want: 10 * time.Second, wantStop: true},
		"abort spares a start": {call: start, isAborted: true, want: time.Hour},
		"abort spares a call":  {call: listDomains, isAborted: true, want: DefaultCall},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				host, abort := slowHost(t), make(chan struct{})
				if c.isPatient {
					host = patientHost{host}
				}
				if c.isAborted {
					time.AfterFunc(10*time.Second, func() { close(abort) })
				}
				began := time.Now()
				err := c.call(WithAbort(t.Context(), abort, errStop), Wrap(host, c.limits))
				if took := time.Since(began); took != c.want || err == nil || errors.Is(err, errStop) != c.wantStop {
					t.Errorf("it returned %v after %s, want %s", err, took, c.want)
				}
			})
		})
	}
}

// A transfer that operations share outlives the context of the one that began it.
func TestSharedWorkDoesNotInheritTheAbort(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		host, abort := Wrap(slowHost(t), Limits{}), make(chan struct{})
		close(abort)
		var shared error
		_, err := UntilAborted(WithAbort(t.Context(), abort, errStop), func(ctx context.Context) (any, error) {
			shared = download(context.WithoutCancel(ctx), host)
			return nil, ctx.Err()
		})
		if !errors.Is(err, errStop) || errors.Is(shared, errStop) {
			t.Errorf("the caller got %v, and the shared work %v", err, shared)
		}
	})
}

func TestWrappedHostIsTheSameHostAndLogsItsCalls(t *testing.T) {
	var log bytes.Buffer
	host := sim.New(sim.Options{}).OpenDirect("a")
	logger := slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelDebug}))
	wrapped := WrapWithLog(host, Limits{}, logger)
	if hypervisor.IdentityOf(wrapped) != hypervisor.IdentityOf(host) {
		t.Error("the wrapper has an identity of its own")
	}
	if err := listDomains(t.Context(), wrapped); err != nil || !strings.Contains(log.String(), "call=ListDomains") {
		t.Errorf("got %v and the log %q", err, &log)
	}
}
