package sim

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
)

func switchOf(name, plug string) hypervisor.Switch {
	return hypervisor.Switch{Host: target(name), Agent: "fence_any", Options: map[string]string{"plug": plug}}
}

func TestSwitchFaults(t *testing.T) {
	type outcome struct {
		accepts, answers, on bool
		now, later           Condition
	}
	for fault, want := range map[SwitchFault]outcome{
		SwitchWorks:  {true, true, false, Down, Down},
		SwitchSilent: {false, false, false, Up, Up},
		SwitchDies:   {true, false, false, Down, Down},
		SwitchStuck:  {true, true, true, Up, Up},
		SwitchLate:   {true, true, true, Up, Down},
		SwitchLies:   {true, true, false, Up, Up},
	} {
		synctest.Test(t, func(t *testing.T) {
			w := New(Options{})
			must(t, w.Do("switch a "+string(fault)))
			got := outcome{accepts: w.SetSwitch(t.Context(), switchOf("a", ""), false) == nil}
			on, err := w.ReadSwitch(t.Context(), switchOf("a", ""))
			got.answers, got.on, got.now = err == nil, on, w.HostTruth("a").Condition
			time.Sleep(SwitchDelay)
			got.later = w.HostTruth("a").Condition
			if got != want {
				t.Errorf("%s: %+v, want %+v", fault, got, want)
			}
		})
	}
}

func TestHostRunsOnEitherSupply(t *testing.T) {
	dir := t.TempDir()
	for _, step := range []struct {
		plug string
		on   bool
		want hypervisor.Speaker
	}{{"1", false, hypervisor.SpeakerLibvirt}, {"2", false, ""}, {"1", true, hypervisor.SpeakerLibvirt}} {
		w, err := Open(dir, Options{})
		must(t, err)
		_, err = w.ReadSwitch(t.Context(), switchOf("a", "2"))
		must(t, err)
		must(t, w.SetSwitch(t.Context(), switchOf("a", step.plug), step.on))
		if got, err := open(t, w, "a").(hypervisor.Prober).Probe(t.Context(), time.Second); got != step.want || err != nil {
			t.Errorf("%+v: %q answers, %v", step, got, err)
		}
		must(t, w.Close())
	}
}
