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
			inFleet(t, func(t *testing.T, f *fleet) {
				f.wantInstances(1)
				f.spec.Instances[0].State = spec.Stopped
				f.apply()
				in, _ := f.rec.State().Instances.Get("instance.vm[0]")
				host := f.world.OpenDirect(in.Host.Short())
				f.kill()
				f.opts.Trace = func(op state.Operation, step string, when operation.TracePoint) {
					switch {
					case op.Action != state.Terminate || step != c.step:
					case when == operation.Before:
						time.Sleep(c.delay)
						if err := host.StartDomain(t.Context(), in.UUID); err != nil {
							t.Error(err)
						}
					case f.runningTotal() > 0:
						t.Errorf("it still runs after the step %s", step)
					}
				}
				f.startController()
				f.wantInstances(0)
				f.apply()
				left, err := host.ListDomains(t.Context())
				if err != nil || len(left)+f.rec.State().Instances.Len() > 0 {
					t.Errorf("left are %v, %v\n%s", left, err, f.dump())
				}
			})
		})
	}
}
