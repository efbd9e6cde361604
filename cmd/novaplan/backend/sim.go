package backend

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// Variables of the environment that shape a simulation, for trying things out and for tests.
const (
	envSimTimes  = "NOVAPLAN_SIM_TIMES"  // "real": boots, moves and uploads take as long as on small real hosts
	envSimFaults = "NOVAPLAN_SIM_FAULTS" // faults, one after each semicolon, in the language of package sim
)

func openSimulation(conf Config, open func(dir string, opts sim.Options) (*sim.World, error)) (*Backend, error) {
	opts := sim.Options{}
	if os.Getenv(envSimTimes) == "real" {
		opts = sim.Realistic()
	}
	opts.Networks = conf.Networks
	w, err := open(conf.SimDir, opts)
	if err != nil {
		return nil, err
	}
	for line := range strings.SplitSeq(os.Getenv(envSimFaults), ";") {
		if line = strings.TrimSpace(line); line == "" {
			continue
		}
		if err := w.Do(line); err != nil {
			return nil, errors.Join(fmt.Errorf("%s: %w", envSimFaults, err), w.Close())
		}
	}
	// Nobody else uploads to simulated hosts: what doesn't grow is rubbish at once.
	cache := disk.NewCache(disk.CacheOptions{Poll: 10 * time.Millisecond, Stall: 100 * time.Millisecond})
	return &Backend{
		Driver: w, Close: w.Close, RestoreFiles: w.Renew, Sizes: disk.Simulated{},
		Images: reconcile.Images{Open: conf.unseal, Images: &disk.Images{Source: disk.Simulated{}, Cache: cache}},
	}, nil
}

// simulation opens the simulated hosts in dir, or a copy of them for who only looks.
func copySimulation(dir string, opts sim.Options) (*sim.World, error) {
	w, err := sim.Look(dir, opts)
	if errors.Is(err, os.ErrNotExist) {
		return sim.New(opts), nil // nothing was ever done there
	}
	return w, err
}
