package daemon

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/novaplan/novaplan/cluster"
	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/pki"
	"github.com/novaplan/novaplan/cluster/transport"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/backend"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/config"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/metrics"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/notify"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/daemon/tokenuse"
	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/internal/task"
	"github.com/novaplan/novaplan/reconcile/backup"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/reconcile/driftcontrol"
)

// server is a running server.
type server struct {
	cli     *cli.Context
	conf    *config.Config
	path    string // the configuration file
	restore string // the archive to bootstrap from, if any
	log     *slog.Logger
	level   *slog.LevelVar
	notify  notifier

	certs       *pki.CertReloader // nil without TLS
	port        *transport.Port
	node        *cluster.Node
	metrics     *metrics.Registry
	backend     *apiBackend
	controllers *controllerSlot
	specQueue   *driftcontrol.SpecQueue    // specs read from spec_dir
	folder      atomic.Pointer[specFolder] // nil until spec_dir is watched
	http        *httpServers
	sealer      *sealer
	uploads     *uploads.Store
	images      *disk.Tenants
	// keyNames holds the IDs of the secrets keys, as last read by pollKeys.
	keyNames atomic.Pointer[[]string]

	report     selfReport
	clients    endingClients
	lastScrape atomic.Int64 // Unix time of the last request for /metrics

	tokenUses *tokenuse.Recorder
	fleet     fleetConfig
	receivers chan []notify.Receiver // the notify blocks, whenever those in force change

	tasks       task.Table
	othersTasks atomic.Pointer[[]wire.Task] // nil unless this member leads; see pollTasks

	outlooks attention.OutlookCache
	versions attention.RecordVersions // for outlooks
	stopping atomic.Bool
	lastLed  atomic.Pointer[time.Time] // see WasLeaderless
}

// Run runs a server until ctx ends or it fails. path is the configuration file, which SIGHUP reloads. restore
// optionally names an archive to bootstrap the cluster from.
func Run(ctx context.Context, c *cli.Context, conf *config.Config, path, restore string) error {
	s := &server{
		cli: c, conf: conf, path: path, restore: restore, level: new(slog.LevelVar), notify: newNotifier(),
		controllers: newControllerSlot(), specQueue: driftcontrol.NewSpecQueue(),
		receivers: make(chan []notify.Receiver, 1),
	}
	s.level.Set(conf.LogLevel)
	s.log = newLogger(c.Err, conf, s.level)
	hangup := make(chan os.Signal, 1) // An early one would otherwise end the process.
	signal.Notify(hangup, syscall.SIGHUP)
	defer signal.Stop(hangup)
	if err := s.open(ctx); err != nil {
		return errors.Join(s.explainRemoval(err), s.close(context.Background()))
	}
	s.notify.send("READY=1\nSTATUS=ready")
	s.log.Info("serving", "name", conf.Name, "version", c.Build.Version, "address", s.port.Address(),
		"socket", cluster.Socket(conf.DataDir), "tls", s.certs != nil)
	err := s.runUntilStopped(ctx, hangup)
	s.notify.send("STOPPING=1\nSTATUS=stopping")
	return errors.Join(s.explainRemoval(err), s.close(context.Background()))
}

// open opens the port, the record and the HTTP listeners. The caller must call close even if it fails.
func (s *server) open(ctx context.Context) error {
	if err := platform.MkdirPrivate(s.conf.DataDir); err != nil {
		return fmt.Errorf("data_dir: %w", err)
	}
	if err := s.checkAuditLogs(); err != nil {
		return err
	}
	if err := s.renewOutdated(ctx); err != nil {
		return err
	}
	if err := s.openPort(); err != nil {
		return err
	}
	s.makeRoom()
	node, err := cluster.Open(ctx, s.conf.DataDir, cluster.Options{
		Membership: &cluster.Membership{
			ID: s.conf.Name, Network: s.port, Profile: s.conf.Profile, BootstrapExpect: s.conf.Expect,
			RetryJoin: s.conf.RetryJoin, Certificate: s.describeCertificate,
			Restore: s.restore, Version: s.cli.Build.Version, Keys: s.keys, Answer: s.answerMember,
			Report: s.encodeReport, Prefer: s.listFit,
		},
		Mode: s.conf.Mode, Fleet: s.conf.Fleet, Logger: s.log, Fatal: s.exitOnDiskHang,
	})
	if err != nil {
		return explainDataDirError(err)
	}
	s.node = node
	s.sealer = &sealer{node: node, conf: s.conf, log: s.log}
	s.tokenUses = tokenuse.NewRecorder(node, s.log)
	s.openFleetConfig()
	s.refuseRevoked()
	s.images = s.newTenantImages()
	s.uploads, err = s.openUploads()
	if err != nil {
		return err
	}
	s.metrics = metrics.New(s.metricSources())
	s.backend = &apiBackend{node: node, controllers: s.controllers, meter: s.metrics, uploads: s.uploads}
	s.backend.checkServers, s.backend.isElected = s.checkServers, s.isElected
	s.http, err = s.openHTTP()
	return err
}

func (s *server) openPort() error {
	if s.conf.TLS != nil {
		certs, err := pki.Open(*s.conf.TLS, nil, s.logRenewal)
		if err != nil {
			return fmt.Errorf("tls: %w", err)
		}
		s.certs = certs
	}
	port, err := transport.Listen(s.conf.Address,
		transport.Options{Certs: s.certs, Advertise: s.conf.Advertise, Log: s.log})
	s.port = port
	return err
}

// logRenewal logs the result of reloading changed certificate files.
func (s *server) logRenewal(err error) {
	if err != nil {
		s.log.Error("the changed certificate can't be used, the old one stays in use", "error", err)
		return
	}
	s.log.Info("the certificate was renewed") // The expiry date is on /metrics.
}

// exitOnDiskHang exits at once, because a leader that cannot write keeps its followers from electing another. It closes
// nothing, since that would wait for the hanging write.
func (s *server) exitOnDiskHang(err error) {
	s.log.Error("the disk hangs: ending, so that another member can lead", "error", err)
	os.Exit(cli.ExitFailure)
}

// explainDataDirError adds advice to an error from opening the data folder.
func explainDataDirError(err error) error {
	if _, ok := errors.AsType[*cluster.LockedError](err); ok {
		return fmt.Errorf("%w: is this server running already?", err)
	}
	return err
}

// backendConfig describes the hosts of this server's fleet.
func (s *server) backendConfig() backend.Config {
	return backend.Config{
		ClusterID: s.node.State().ClusterID, Mode: s.conf.Mode, SimDir: s.conf.SimDir,
		ImageDir: s.conf.ImageDir(), KeyFile: s.conf.SecretsKey, Uploads: s.uploads.Path, Tenants: s.images,
		Backups: backup.Folders{Root: s.conf.BackupDir}, Timeouts: s.conf.HostTimeouts, Private: s.privatePaths(),
		Waits: &cli.Waits{Notef: func(format string, args ...any) {
			s.log.Info("waiting for hosts", "progress", fmt.Sprintf(format, args...))
		}},
	}
}

// metricSources lists the parts of the server that a scrape reads.
func (s *server) metricSources() metrics.Sources {
	return metrics.Sources{
		Member: s.conf.Name, Version: s.cli.Build.Version, Commit: s.cli.Build.Commit,
		AllInstances: s.conf.InstanceMetrics == config.InstancesAll,
		Node:         s.node, Port: s.port, Certificate: s.certs, Archives: s.fleet.archiver.Load,
		Folder: s.folderStatus, Leader: s.controllers.leading, Sampler: s.controllers.sampler,
		Attention: s.attentionInput, Tasks: &s.tasks,
	}
}

// runUntilStopped runs the background tasks until ctx ends or the node fails. A second signal cuts the grace period
// short.
func (s *server) runUntilStopped(ctx context.Context, hangup <-chan os.Signal) error {
	work, stop := context.WithCancel(context.Background())
	var running sync.WaitGroup
	defer running.Wait()
	defer stop()
	ended := make(chan error, 1)
	running.Go(func() { ended <- s.tasks.Run(work, s.processTasks()...) })
	for {
		select {
		case <-hangup:
			s.reload()
		case err := <-ended:
			return s.exitCause(err)
		case <-s.node.Down():
			return s.exitCause(s.node.Err())
		case <-ctx.Done():
			s.stopping.Store(true)
			s.log.Info("stopping")
			graceCtx, cancel := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
			defer cancel()
			s.finishOperations(graceCtx)
			stop()
			running.Wait()
			return nil
		}
	}
}

// exitCause logs and returns the reason for an unrequested stop. The node's own error takes precedence.
func (s *server) exitCause(err error) error {
	if cause := s.node.Err(); cause != nil {
		err = cause
	}
	s.log.Error("can't go on", "error", err)
	return err
}

// isAlive reports to systemd's watchdog whether the node responds and is up.
func (s *server) isAlive() bool {
	_ = s.node.State() // If this blocks, the watchdog restarts the server.
	return s.node.Err() == nil
}

// reload reads the certificate, the log level and the fleet's blocks again.
func (s *server) reload() {
	s.notify.send("RELOADING=1")
	defer s.notify.send("READY=1")
	if s.certs != nil {
		if err := s.certs.Reload(); err != nil {
			s.log.Error("the certificate can't be used, the old one stays in use", "error", err)
		}
	}
	conf, _, diags := config.Read(s.path)
	if diags.HasErrors() {
		s.log.Error("the configuration has mistakes, the old log level stays, as do the fleet's blocks",
			"mistakes", len(diags.Errs()), "first", diags.Errs()[0].Error())
		return
	}
	s.level.Set(conf.LogLevel)
	s.fleet.keeper.Load().Reload(conf)
	s.log.Info("reloaded", "level", conf.LogLevel.String())
}

// How long a stopping server waits for its successor, and for the others to hear that it stops on purpose.
const handoverTimeout, announceTimeout = 5 * time.Second, 2 * time.Second

// close hands over leadership first, so that the other members lose no time. It then closes the controller, the HTTP
// servers, the record and the port.
func (s *server) close(ctx context.Context) error {
	var errs []error
	if s.node != nil && s.node.Term() != 0 {
		ctx, cancel := context.WithTimeout(ctx, handoverTimeout)
		if err := s.node.TransferLeadership(ctx, ""); err != nil {
			s.log.Debug("leadership transfer failed", "error", err)
		}
		cancel()
	}
	if s.stopping.Load() {
		ctx, cancel := context.WithTimeout(ctx, announceTimeout)
		s.node.AnnounceStop(ctx)
		cancel()
	}
	errs = append(errs, s.controllers.replace(nil))
	if s.http != nil {
		errs = append(errs, s.http.close(ctx))
	}
	if s.node != nil {
		errs = append(errs, s.node.Close())
	}
	if s.port != nil {
		errs = append(errs, s.port.Close())
	}
	return errors.Join(errs...)
}
