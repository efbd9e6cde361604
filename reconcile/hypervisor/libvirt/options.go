package libvirt

import (
	"context"
	"log/slog"
	"net"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt/dial"
)

// Options configures the driver. The zero value suits real hosts.
type Options struct {
	Logger *slog.Logger // nil: silent

	DialTimeout       time.Duration // to open a connection and hear from libvirt; 0: 30 s
	CallTimeout       time.Duration // after which a call's outcome is unknown; 0: 60 s
	MeasureTimeout    time.Duration // the same for a call that may scan a pool; 0: 3 min
	JobTimeout        time.Duration // wait for a job query before the domain counts as held; 0: 3 s
	TransferIdle      time.Duration // after which a transfer without progress is aborted; 0: 60 s
	HeartbeatInterval time.Duration // pause between heartbeats; 0: a third of DialTimeout, from 5 to 10 s
	HeartbeatTimeout  time.Duration // after which a silent host is disconnected; 0: DialTimeout, at least 10 s
	BackoffMin        time.Duration // pause after the first failed dial; 0: 200 ms
	BackoffMax        time.Duration // longest pause between dials; 0: 15 s

	// ShowWait implements hypervisor.Remote.ShowWait. It may be nil.
	ShowWait func(host string, stage hypervisor.Stage) (done func())

	// Dial replaces the driver's own dialling; for tests.
	Dial func(ctx context.Context, endpoint dial.Endpoint) (net.Conn, error)
}

func (o Options) withDefaults() Options {
	if o.Logger == nil {
		o.Logger = slog.New(slog.DiscardHandler)
	}
	t := o.timeouts().Or(hypervisor.DefaultTimeouts())
	o.DialTimeout, o.CallTimeout, o.MeasureTimeout = t.Connect, t.Read, t.Measure
	for _, d := range []struct {
		value    *time.Duration
		standard time.Duration
	}{
		{&o.JobTimeout, o.stretch(3 * time.Second)},
		{&o.TransferIdle, o.stretch(60 * time.Second)},
		{&o.HeartbeatInterval, min(max(t.Connect/3, 5*time.Second), 10*time.Second)},
		{&o.HeartbeatTimeout, max(t.Connect, 10*time.Second)},
		{&o.BackoffMin, 200 * time.Millisecond},
		{&o.BackoffMax, 15 * time.Second},
	} {
		if *d.value <= 0 {
			*d.value = d.standard
		}
	}
	if o.Dial == nil {
		o.Dial = dial.Libvirtd
	}
	return o
}

func (o Options) timeouts() hypervisor.Timeouts {
	return hypervisor.Timeouts{Connect: o.DialTimeout, Read: o.CallTimeout, Measure: o.MeasureTimeout}
}

// callTimeout returns the limit of a call that is made with ctx.
func (o Options) callTimeout(ctx context.Context) time.Duration {
	if hypervisor.StageOf(ctx) == hypervisor.Measuring {
		return o.MeasureTimeout
	}
	return o.CallTimeout
}

// stretch lengthens a limit that has no setting by the factor by which CallTimeout exceeds its default.
func (o Options) stretch(d time.Duration) time.Duration {
	return max(d, time.Duration(float64(d)*o.CallTimeout.Seconds()/hypervisor.DefaultTimeouts().Read.Seconds()))
}
