package reconcile_test

import (
	"testing"
	"time"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// The steps of a termination share their reading of a guest that is off, and somebody starts it behind their back.
func TestTerminationOfAGuestThatStartsMeanwhile(t *testing.T) {
	for name, c := range map[string]struct {
		step  string
		delay time.Duration
	}{
		"just before it is undefined":     {"undefine", 0},
		"while the controller is held up": {"shutdown", time.Minute},
	} {
		t.Run(name, func(t *testing.T) {
			inLab(t, func(t *testing.T, l *lab) {
				l.wantInstances(1)
				l.spec.Instances[0].State = spec.Stopped
				l.apply()
				in, _ := l.rec.State().Instances.Get("instance.vm[0]")
				host := l.world.OpenDirect(in.Host.Short())
				l.kill()
				l.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					switch {
					case op.Action != state.Terminate || step != c.step:
					case when == operation.Before:
						time.Sleep(c.delay)
						if err := host.StartDomain(t.Context(), in.UUID); err != nil {
							t.Error(err)
						}
					case l.runningTotal() > 0:
						t.Errorf("it still runs after the step %s", step)
					}
				}
				l.startController()
				l.wantInstances(0)
				l.apply()
				left, err := host.ListDomains(t.Context())
				if err != nil || len(left)+l.rec.State().Instances.Len() > 0 {
					t.Errorf("left are %v, %v\n%s", left, err, l.dump())
				}
			})
		})
	}
}
