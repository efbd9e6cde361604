package backend

import (
	"context"

	"github.com/novaplan/novaplan/cluster/seal"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/secrets"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/fencing/fenceagent"
	"github.com/novaplan/novaplan/reconcile/hypervisor"
	"github.com/novaplan/novaplan/reconcile/hypervisor/libvirt"
	"github.com/novaplan/novaplan/reconcile/hypervisor/sim"
	"github.com/novaplan/novaplan/reconcile/operation"
	"github.com/novaplan/novaplan/spec"
)

// Backend gives a controller access to hosts and images, either real ones through libvirt or simulated ones. A
// simulated backend contains no libvirt driver.
type Backend struct {
	Driver hypervisor.Driver
	Images operation.Images
	Sizes  reconcile.Sizes
	Source disk.Source // where Images gets them; nil for a read-only backend of real hosts
	// Prefetch is nil for read-only and simulated backends.
	Prefetch operation.Prefetcher
	// Backups are the folders that may keep backups.
	Backups backup.Folders
	// Switches are simulated if the hosts are. Unseal opens their options.
	Switches  hypervisor.Switches
	Blocklist hypervisor.Blocklist
	Unseal    func(spec.Secret) (string, error)
	// HostSecret is reconcile.Options.HostSecret.
	HostSecret func() ([]byte, error)
	// SweepSources is disk.SweepSources for the image store. It is nil for read-only and simulated backends.
	SweepSources func(record func() state.State)
	// These fetch an image and return a digest. They are nil for read-only and simulated backends.
	FetchDigest, FetchSparseDigest func(context.Context, spec.Image) (string, error)
	Close                          func() error
	// RestoreFiles rewrites the files of simulated hosts after they were removed. It is nil for real hosts.
	RestoreFiles func() error
}

// Config says which hosts to open and where their local files are.
type Config struct {
	ClusterID string
	Mode      state.Mode
	SimDir    string               // the folder that holds the simulated hosts
	Networks  []hypervisor.Network // the networks that simulated hosts have
	ImageDir  string               // the image store; empty for the user's cache folder
	KeyFile   string               // the secrets key; empty for the user's key of this cluster
	Uploads   disk.Uploads         // nil outside a server
	Tenants   *disk.Tenants        // likewise
	Private   []string             // see disk.StoreOptions
	Backups   backup.Folders       // of real hosts
	Timeouts  hypervisor.Timeouts  // likewise
	Waits     *cli.Waits           // is told what real hosts are waited for; may be nil
}

// ForCommand returns the configuration with the timeouts and the output of a command, which may be nil.
func (c Config) ForCommand(command *cli.Context) Config {
	if command != nil {
		c.Timeouts, c.Waits = command.HostTimeouts, command.NewWaits()
	}
	return c
}

// Open opens a backend for a controller that carries out plans.
func Open(conf Config) (*Backend, error) {
	if conf.Mode == state.Sim {
		return openSimulation(conf, sim.Open)
	}
	dir, err := conf.imageDir()
	if err != nil {
		return nil, err
	}
	store, err := disk.NewStore(dir, disk.StoreOptions{
		Open: conf.unseal, Uploads: conf.Uploads, Tenants: conf.Tenants, Private: conf.Private, Cluster: conf.ClusterID,
	})
	if err != nil {
		return nil, err
	}
	b := newLibvirt(conf, dir)
	b.Source, b.SweepSources = store, func(record func() state.State) { disk.SweepSources(dir, record) }
	b.FetchDigest = func(ctx context.Context, image spec.Image) (string, error) {
		return store.FetchDigest(ctx, image, func(_, _ int64) { task.Progress(ctx) })
	}
	b.FetchSparseDigest = func(ctx context.Context, image spec.Image) (string, error) {
		return store.FetchSparseDigest(ctx, image, func(_, _ int64) { task.Progress(ctx) })
	}
	cached := &disk.Images{Source: store, Cache: disk.NewCache(disk.CacheOptions{})}
	b.Images, b.Prefetch = reconcile.Images{Open: conf.unseal, Images: cached}, cached
	return b, nil
}

// OpenReadOnly opens a backend for a controller that only observes and plans.
func OpenReadOnly(conf Config) (*Backend, error) {
	if conf.Mode == state.Sim {
		return openSimulation(conf, copySimulation)
	}
	dir, _ := conf.imageDir() // Planning works without an image store.
	return newLibvirt(conf, dir), nil
}

func newLibvirt(conf Config, imageDir string) *Backend {
	t := conf.Timeouts
	opts := libvirt.Options{DialTimeout: t.Connect, CallTimeout: t.Read, MeasureTimeout: t.Measure}
	if conf.Waits != nil {
		opts.ShowWait = conf.Waits.BeginStage
	}
	return &Backend{
		Driver: libvirt.New(opts), Sizes: &disk.Sizer{Dir: imageDir, Open: conf.unseal},
		Backups: conf.Backups, Close: func() error { return nil },
		Switches: &fenceagent.Agents{}, Blocklist: fenceagent.Ceph{}, Unseal: conf.UnsealPreview,
		HostSecret: conf.hostSecret,
	}
}

func (c Config) imageDir() (string, error) {
	if c.ImageDir != "" {
		return c.ImageDir, nil
	}
	return images.CacheDir()
}

// unseal returns the text of a secret. It reads the key on every call, because the key may have been rotated.
func (c Config) unseal(s spec.Secret) (string, error) {
	key, err := c.loadKey()
	if err != nil {
		return "", err
	}
	return key.Open(s)
}

// UnsealPreview is unseal, also for a spec that this process has sealed before the cluster has a key.
func (c Config) UnsealPreview(s spec.Secret) (string, error) {
	if plain, err := secrets.PreviewKey().Open(s); err == nil {
		return plain, nil
	}
	return c.unseal(s)
}

func (c Config) loadKey() (*seal.Key, error) {
	if c.KeyFile != "" {
		return seal.LoadFile(c.KeyFile)
	}
	return seal.Load(c.ClusterID)
}

// hostSecret returns the secret from which the hosts' certificates follow. Servers derive it from the secrets key,
// which they all have. A user gets a key for it alone, which nobody needs to save or share, unlike a secrets key.
func (c Config) hostSecret() ([]byte, error) {
	load, path := seal.LoadFile, c.KeyFile
	if path == "" {
		secretsPath, err := seal.Path(c.ClusterID)
		if err != nil {
			return nil, err
		}
		load, path = seal.LoadOrCreateFile, secretsPath+".hosts"
	}
	key, err := load(path)
	if err != nil {
		return nil, err
	}
	return key.Derive("hosts of " + c.ClusterID)
}
