package observe

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/novaplan/novaplan/planner/observed"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/distro"
	"github.com/novaplan/novaplan/spec"
)

// A hypervisor.Remote limits the wait for each answer, so it is read for as long as it answers. These limits of a whole
// stage are for other hosts, and for those of which no answer is expected.
const (
	DefaultConnect   = 5 * time.Second  // for the first answer; also of a fenced host
	defaultDeadline  = 30 * time.Second // for each later stage
	ReconnectTimeout = time.Second      // for a host that was unreachable, and has been redialled since
	probeTimeout     = 3 * time.Second  // see Observer.Impatient
	retryTimeout     = 5 * time.Second  // for a stage that timed out last time
)

// errAsBefore ends the short wait for a host that has had its full time before.
var errAsBefore = errors.New("still no answer")

// visit is one observation of one host.
type visit struct {
	block      *spec.Host
	conn       hypervisor.Host
	before     *observed.Host // may be nil
	background bool
	patient    bool
	fenced     bool
	spoke      bool // a request was answered

	advice distro.Host
	seen   *observed.Host
	pools  []observedPool
}

// probe fails if a host that answered last time now leaves a trivial call unanswered. Its connection would take until
// the end of the timeout for connecting to notice that.
func (v *visit) probe(ctx context.Context) error {
	remote, ok := v.conn.(hypervisor.Remote)
	if !ok || v.before == nil || !v.before.Reachable {
		return nil
	}
	limit := max(probeTimeout, remote.Timeouts().Connect/10)
	ctx, cancel := context.WithTimeout(ctx, limit)
	defer cancel()
	if _, err := v.conn.GetClaim(ctx); err != nil && ctx.Err() != nil {
		return fmt.Errorf("no answer within %s; it may only be slow", limit)
	}
	return nil // The observation explains any other failure.
}

// greet connects to the host, and reads its facts.
func (v *visit) greet(ctx context.Context) (info hypervisor.HostInfo, err error) {
	stage := hypervisor.Connecting
	if remote, ok := v.conn.(hypervisor.Remote); ok {
		if err := v.await(ctx, stage, "", remote.Connect); err != nil {
			return info, err
		}
		stage = hypervisor.Reading
	}
	err = v.await(ctx, stage, "reading its capabilities", func(ctx context.Context) (err error) {
		info, err = v.conn.HostInfo(ctx)
		return err
	})
	v.spoke = err == nil && hypervisor.MaxAge(ctx) == 0
	return info, err
}

// await runs a stage. The error of a timeout begins with doing.
func (v *visit) await(ctx context.Context, stage hypervisor.Stage, doing string, f func(context.Context) error) error {
	if !v.background {
		defer hypervisor.ShowWait(v.conn, stage)()
	}
	if stage == hypervisor.Measuring {
		ctx = hypervisor.ForMeasuring(ctx)
	}
	limit, isRetry := v.limit(stage)
	if limit > 0 {
		var cancel context.CancelFunc
		ctx, cancel = context.WithTimeout(ctx, limit)
		defer cancel()
	}
	err := f(ctx)
	if err == nil || stage == hypervisor.Connecting {
		return err
	}
	timeout, ok := errors.AsType[*hypervisor.TimeoutError](err)
	switch {
	case ok && timeout.Stage != hypervisor.Connecting:
		return hypervisor.WithSpeaker(fmt.Errorf("%s: %w", doing, timeout), hypervisor.SpeakerOf(err))
	case ctx.Err() != nil && isRetry:
		return errAsBefore
	}
	return err
}

// limit returns the time for a whole stage, or 0 if there is no limit.
func (v *visit) limit(stage hypervisor.Stage) (limit time.Duration, isRetry bool) {
	_, remote := v.conn.(hypervisor.Remote)
	failed := v.before != nil && !v.before.Reachable
	switch connecting := stage == hypervisor.Connecting; {
	case connecting && failed && (!v.patient || v.before.TimedOut != ""):
		return ReconnectTimeout, true
	case connecting && (!remote || v.fenced):
		return DefaultConnect, false
	case !remote:
		return defaultDeadline, false
	case failed && v.before.TimedOut == string(stage) && !v.background:
		return retryTimeout, true
	}
	return 0, false
}

// describeFailure returns the observation of a host that couldn't be read.
func (v *visit) describeFailure(err error, lastSeen time.Time) *observed.Host {
	o := &observed.Host{
		Error: hypervisor.UnreachableReason(err), LastSeen: lastSeen,
		FailedDriver: string(hypervisor.FailedSubdriver(err)),
		Spoke:        observed.Speaker(hypervisor.SpeakerOf(err)), TimedOut: string(hypervisor.TimedOut(err)),
	}
	if errors.Is(err, errAsBefore) {
		o.Error, o.Spoke, o.TimedOut = v.before.Error, v.before.Spoke, v.before.TimedOut
	}
	if v.spoke {
		o.Spoke = observed.SpeakerLibvirt
	}
	return o
}
