package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// world is the hosts and images that a controller acts on: real ones through libvirt, or simulated
// ones. A simulation has no libvirt driver at all.
type world struct {
	driver hypervisor.Driver
	images operation.Images
	sizes  reconcile.Sizes
	// contents finds out what an image is; nil where nothing is fetched.
	contents func(context.Context, spec.Image) (string, error)
	close    func() error
	// writes simulated hosts down anew where their files were removed; nil: real ones need nothing
	renew func() error
}

// worldConfig says which hosts to open and where their local files are.
type worldConfig struct {
	ClusterID string
	Mode      state.Mode
	SimDir    string               // the folder that holds the simulated hosts
	Networks  []hypervisor.Network // the networks that simulated hosts have
	ImageDir  string               // the image store; empty for the user's cache folder
	KeyFile   string               // the secrets key; empty for the user's key of this cluster
}

// openWorld opens a backend for a controller that carries out plans.
func openWorld(conf worldConfig) (*world, error) {
	if conf.Mode == state.Sim {
		return openSimulation(conf, sim.Open)
	}
	dir, err := conf.imageDir()
	if err != nil {
		return nil, err
	}
	store, err := disk.NewStore(dir, disk.StoreOptions{Open: conf.unseal})
	if err != nil {
		return nil, err
	}
	w := newLibvirt(conf, dir)
	w.contents = func(ctx context.Context, image spec.Image) (string, error) {
		file, err := store.Fetch(ctx, image, nil)
		return file.Digest, err
	}
	w.images = reconcile.Images{
		Open: conf.unseal, Images: &disk.Images{Source: store, Cache: disk.NewCache(disk.CacheOptions{})},
	}
	return w, nil
}

// openWorldReadOnly opens a backend for a controller that only observes and plans.
func openWorldReadOnly(conf worldConfig) (*world, error) {
	if conf.Mode == state.Sim {
		return openSimulation(conf, copySimulation)
	}
	dir, _ := conf.imageDir() // Planning works without an image store.
	return newLibvirt(conf, dir), nil
}

func newLibvirt(conf worldConfig, imageDir string) *world {
	return &world{
		driver: libvirt.New(libvirt.Options{}), sizes: &disk.Sizer{Dir: imageDir, Open: conf.unseal},
		close: func() error { return nil },
	}
}

func (c worldConfig) imageDir() (string, error) {
	if c.ImageDir != "" {
		return c.ImageDir, nil
	}
	return imageFolder()
}

// imageFolder keeps images where a user's other caches are: several folders share them.
func imageFolder() (string, error) {
	cache, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("image cache: %w (set XDG_CACHE_HOME)", err)
	}
	return filepath.Join(cache, "novaplan", "images"), nil
}

// Variables of the environment that shape a simulation, for trying things out and for tests.
const (
	envSimTimes  = "NOVAPLAN_SIM_TIMES"  // "real": boots, moves and uploads take as long as on small real hosts
	envSimFaults = "NOVAPLAN_SIM_FAULTS" // faults, one after each semicolon, in the language of package sim
)

func openSimulation(conf worldConfig, open func(dir string, opts sim.Options) (*sim.World, error)) (*world, error) {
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
	return &world{
		driver: w, close: w.Close, renew: w.Renew, sizes: disk.Simulated{},
		images: reconcile.Images{Open: conf.unseal, Images: &disk.Images{Source: disk.Simulated{}, Cache: cache}},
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

// unseal returns the text of a secret. It reads the key on every call, because the key may have been rotated.
func (c worldConfig) unseal(s spec.Secret) (string, error) {
	key, err := c.loadKey()
	if err != nil {
		return "", err
	}
	return key.Open(s)
}

func (c worldConfig) loadKey() (*seal.Key, error) {
	if c.KeyFile != "" {
		return seal.LoadFile(c.KeyFile)
	}
	return seal.Load(c.ClusterID)
}
