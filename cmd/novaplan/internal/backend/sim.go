package backend

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
)

// The environment variables that configure a simulation, for experiments and tests.
const (
	envSimTimes  = "NOVAPLAN_SIM_TIMES"  // "real": boots, moves and uploads take as long as on small real hosts
	envSimFaults = "NOVAPLAN_SIM_FAULTS" // semicolon-separated faults, in the language of package sim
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
	// No other process uploads to simulated hosts, so a stalled upload can be replaced at once.
	cache := disk.NewCache(disk.CacheOptions{Poll: 10 * time.Millisecond, Stall: 100 * time.Millisecond})
	source := disk.Simulated{Uploads: conf.Uploads}
	return &Backend{
		Driver: w, Close: w.Close, RestoreFiles: w.RecreateJournal, Sizes: source, Source: source,
		Switches: w, Blocklist: w, Unseal: conf.UnsealPreview,
		HostSecret: func() ([]byte, error) { return []byte("simulated hosts have no secrets"), nil },
		Backups:    backup.Folders{Root: filepath.Join(conf.SimDir, "backups"), Simulated: true},
		Images:     reconcile.Images{Open: conf.unseal, Images: &disk.Images{Source: source, Cache: cache}},
	}, nil
}

// copySimulation opens a private copy of the simulated hosts in dir.
func copySimulation(dir string, opts sim.Options) (*sim.World, error) {
	w, err := sim.OpenCopy(dir, opts)
	if errors.Is(err, os.ErrNotExist) {
		return sim.New(opts), nil // Nothing was applied yet.
	}
	return w, err
}

// SimulationBytes returns the size of the simulated hosts' journal, or 0.
func SimulationBytes(conf Config) int64 { return sim.JournalBytes(conf.SimDir) }
