package hypervisor

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"time"
)

// Stage is a kind of wait for a host. Its value is the name by which users set its timeout.
type Stage string

// The stages. Only a timeout of the first leaves open whether the host is on.
const (
	Connecting Stage = "connect" // for a login or a heartbeat
	Reading    Stage = "read"    // for the answer to a call
	Measuring  Stage = "measure" // for the answer to a call that may scan a pool
)

// Timeouts limit the wait for one answer. Work that takes many calls goes on for as long as each is answered.
type Timeouts struct{ Connect, Read, Measure time.Duration }

// DefaultTimeouts returns timeouts that a busy host behind a jump host meets.
func DefaultTimeouts() Timeouts {
	return Timeouts{Connect: 30 * time.Second, Read: time.Minute, Measure: 3 * time.Minute}
}

// Or returns t with its zero fields set from other.
func (t Timeouts) Or(other Timeouts) Timeouts {
	return Timeouts{cmp.Or(t.Connect, other.Connect), cmp.Or(t.Read, other.Read), cmp.Or(t.Measure, other.Measure)}
}

// Set sets the timeout of a stage from a user's text.
func (t *Timeouts) Set(stage, duration string) error {
	field := map[Stage]*time.Duration{Connecting: &t.Connect, Reading: &t.Read, Measuring: &t.Measure}[Stage(stage)]
	if field == nil {
		return fmt.Errorf("there is no timeout %q: want connect, read or measure", stage)
	}
	d, err := time.ParseDuration(duration)
	if err != nil || d < time.Second || d > 24*time.Hour {
		return fmt.Errorf("the %s timeout is %q: want a duration from 1s to 24h, such as 90s", stage, duration)
	}
	*field = d
	return nil
}

// Remote is implemented by hosts that are reached over a connection, and limit each wait by themselves.
type Remote interface {
	// Connect waits until the host is logged in to.
	Connect(ctx context.Context) error
	// Disconnect ends the connections and the calls that wait on them. The driver dials again.
	Disconnect()
	// Timeouts returns the limits in force.
	Timeouts() Timeouts
	// ShowWait tells the user that the host is being waited for, until done is called.
	ShowWait(stage Stage) (done func())
}

// Allow returns how long a request of a few calls may take: at least d, and long enough for the host's own timeouts to
// end it first.
func Allow(h Facts, d time.Duration) time.Duration {
	if limited, ok := As[interface{ Timeouts() Timeouts }](h); ok {
		t := limited.Timeouts()
		return max(d, t.Connect+t.Read+t.Measure)
	}
	return d
}

// ShowWait calls Remote.ShowWait if the host has it.
func ShowWait(h Facts, stage Stage) (done func()) {
	if remote, ok := As[Remote](h); ok {
		return remote.ShowWait(stage)
	}
	return func() {}
}

type measuringKey struct{}

// ForMeasuring returns a context whose calls have the timeout for measuring.
func ForMeasuring(ctx context.Context) context.Context {
	return context.WithValue(ctx, measuringKey{}, true)
}

// StageOf returns the stage of the calls that are made with ctx.
func StageOf(ctx context.Context) Stage {
	if ctx.Value(measuringKey{}) != nil {
		return Measuring
	}
	return Reading
}

// TimeoutError says that one of the Timeouts has passed.
type TimeoutError struct {
	Stage Stage
	After time.Duration
}

func (e *TimeoutError) Error() string {
	return fmt.Sprintf("no answer within %s, the %s timeout", e.After, e.Stage)
}

// Unwrap returns context.DeadlineExceeded.
func (e *TimeoutError) Unwrap() error { return context.DeadlineExceeded }

// HostTimedOut tells the error from a request's own deadline, for packages that may not import this one.
func (e *TimeoutError) HostTimedOut() {}

// TimedOut returns the stage whose timeout caused err, or "".
func TimedOut(err error) Stage {
	if timeout, ok := errors.AsType[*TimeoutError](err); ok {
		return timeout.Stage
	}
	return ""
}

// Advice says how to allow the stage more time.
func (s Stage) Advice() string {
	return fmt.Sprintf("allow more time with -host-timeouts %s=DURATION, or a server's host_timeouts", s)
}

// Speaker is the part of a host that gave a sign of life while a call failed. It is "" if nothing did, which is no
// evidence that the host is off.
type Speaker string

const (
	// SpeakerAddress means that something at the host's address accepted or refused a connection or a login. That may
	// also be a tunnel, a firewall or a jump host.
	SpeakerAddress Speaker = "address"
	// SpeakerLibvirt means that libvirt has sent something, so the host is on.
	SpeakerLibvirt Speaker = "libvirt"
)

type spokenError struct {
	error
	speaker Speaker
}

func (e *spokenError) Unwrap() error { return e.error }

// WithSpeaker adds a sign of life to an error, and keeps its text.
func WithSpeaker(err error, speaker Speaker) error { return &spokenError{err, speaker} }

// SpeakerOf returns the sign of life that came with err.
func SpeakerOf(err error) Speaker {
	if FailedSubdriver(err) != "" {
		return SpeakerLibvirt
	}
	if spoken, ok := errors.AsType[*spokenError](err); ok {
		return spoken.speaker
	}
	return ""
}

// RedialAfter is how long calls may fail at once with the error of the last attempt to connect. After that time a call
// triggers a new one.
const RedialAfter = time.Second
