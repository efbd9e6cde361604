package simulation

import (
	"cmp"
	"time"

	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// followWorld passes a step of the world to the history. It also notes what each guest has written last, which its
// owner knows too.
func (s *simulation) followWorld(step sim.Step) {
	s.history.addStep(step)
	if step.IsWrite {
		d := step.Domains[0]
		for n, id := range identifyViews(d.UUID, d.Sees) {
			s.lastWrites.Store(id, d.Sees[n].Data)
		}
	}
}

// hasLastWrites reports whether disks have what was last written to them.
func (s *simulation) hasLastWrites(guest string, views []sim.DiskView) bool {
	for n, id := range identifyViews(guest, views) {
		if last, ok := s.lastWrites.Load(id); views[n].Broken || ok && id != "" && views[n].Data != last {
			return false
		}
	}
	return true
}

// letGuestsWrite makes each running guest write to all its disks.
func (s *simulation) letGuestsWrite(truth sim.Truth) {
	for _, d := range truth.Domains {
		if d.Power == hypervisor.PowerRunning && !d.Quiesced && !d.AwaitsCeph {
			s.noteHeardWrite(d)
		}
	}
	s.world.LetGuestsWrite()
}

// deafenGuests sometimes makes the guests of a host ignore the power button for some minutes.
func (s *simulation) deafenGuests() {
	host, lasts := hostName(s.random.IntN(hostCount)), s.randomDuration(2*time.Minute, 10*time.Minute)
	if !s.hasDeafGuests || s.random.IntN(30) > 0 {
		return
	}
	s.count(deafGuests)
	s.log("the guests of %s ignore the power button for %s", host, lasts)
	s.world.SetIgnoresShutdown(host, "", true)
	s.schedule(lasts, func() { s.world.SetIgnoresShutdown(host, "", false) })
}

// readFile reads a file of a host, which may be "" for a shared pool.
func (s *simulation) readFile(host, at string) (sim.Data, error) {
	return s.world.ReadFile(cmp.Or(host, hostName(0)), at)
}
