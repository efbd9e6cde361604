package daemon

import (
	"context"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/images"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/setup"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/internal/server/api"
	"github.com/novaplan/novaplan/internal/server/cloud"
	"github.com/novaplan/novaplan/internal/server/cloud/uploads"
	"github.com/novaplan/novaplan/planner"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/reconcile"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

// openUploads opens this member's store of the images that clients upload.
func (s *server) openUploads() (*uploads.Store, error) {
	return uploads.Open(uploads.Options{
		Dir: s.uploadedImageDir(), Record: s.node, Members: s.uploadPeers,
		Dial: s.port.Dial, Quota: s.conf.UploadLimit(), Log: s.log,
		HasLocal: func(image spec.Image, size int64) bool {
			store, err := disk.NewStore(s.conf.ImageDir(), disk.StoreOptions{})
			return err == nil && store.HasLocal(image, size)
		},
	})
}

// Uploads implements api.UploadKeeper.
func (b *apiBackend) Uploads() api.Uploads { return b.uploads }

func (s *server) uploadedImageDir() string { return filepath.Join(s.conf.DataDir, "uploaded-images") }

// privatePaths returns the files and folders from which a reader would learn the server's keys and passwords.
func (s *server) privatePaths() []string {
	paths := []string{
		s.path, s.conf.SecretsKey, s.conf.SecretsKey + ".dropped", filepath.Join(s.conf.DataDir, "raft"),
		setup.OwnSSHDir(), os.Getenv("CREDENTIALS_DIRECTORY"), s.conf.LocalArchives().Dir,
	}
	if s.conf.Archive != nil {
		paths = append(paths, s.conf.Archive.Dir)
	}
	if s.conf.TLS != nil {
		paths = append(paths, s.conf.TLS.Key)
	}
	return paths
}

// checkUploads reports the uploaded images whose files no member has, as after a restore of the record.
func checkUploads(ctx context.Context, store *uploads.Store) (checks []planner.Check) {
	needed := uploads.Needed(store.Record.State())
	check := planner.Check{
		Host: "controller", Name: "uploaded images", Status: planner.CheckOK, Detail: "all have their files",
	}
	for _, f := range store.Missing(ctx, needed) {
		check.Status, check.Detail = planner.CheckFailed, string(f.Image)+": no member that answers has "+f.Name()
		check.Fix = "copy the file from your backup into " + store.Dir + " on a member, or upload the same file as " +
			"a new image; if it is lost, delete the image"
		checks = append(checks, check)
	}
	if len(checks) == 0 && len(needed) > 0 {
		return []planner.Check{check}
	}
	return checks
}

// checkImageFiles reports the local images in force that a new leader might not find.
func checkImageFiles(ctx context.Context, store *uploads.Store) (checks []planner.Check) {
	var images []spec.Address
	var files []wire.ImageFile
	for _, image := range store.Record.State().NeededFiles() {
		if !spec.IsURL(image.Location) && !image.IsUpload() { // It has no digest if the folder lacked it.
			images, files = append(images, image.Address), append(files, wireFiles(image)...)
		}
	}
	check := planner.Check{
		Host: "controller", Name: "image files", Status: planner.CheckOK,
		Detail: "the servers have " + render.Count(len(files), "local image") + " of the applied spec",
	}
	for i, found := range store.LookUp(ctx, files) {
		if !found.Stored && !found.AtPath {
			check.Status, check.Fix = planner.CheckWarning, "apply from a folder that has the file, which uploads it"
			check.Detail = string(images[i]) + " isn't uploaded, and not every server has " + files[i].Path
			checks = append(checks, check)
		}
	}
	if len(checks) == 0 && len(files) > 0 {
		return []planner.Check{check}
	}
	return checks
}

// makeRoom lets a server start whose disk is full of images. It runs once the port is open, which a second process with
// this configuration doesn't get.
func (s *server) makeRoom() {
	uploads.RemovePartials(s.uploadedImageDir())
	for _, path := range disk.MakeRoom(s.conf.ImageDir(), platform.FreeSpace) {
		s.log.Warn("the disk is full: removed a cached image", "path", path)
	}
}

// newTenantImages returns the limits on the images of tenants.
func (s *server) newTenantImages() *disk.Tenants {
	t := &disk.Tenants{
		Dir: s.conf.ImageDir(), Reserve: uploads.KeepFree,
		Sources: &disk.Sources{Rules: s.conf.ImageSources, Fleet: s.fleetNames},
		Allowance: func(image spec.Address) disk.Allowance {
			st := s.node.State()
			uploaded := cloud.UploadedBytes(st, s.uploads, image.Tenant(), "")
			return reconcile.ImageAllowance(st, image, s.conf.UploadLimit()-uploaded)
		},
		Wanted: func() ([]spec.Image, time.Time) {
			st := s.node.State()
			return st.NeededFiles(), st.Time
		},
	}
	if s.conf.Mode == state.Real {
		t.Started = time.Now()
	}
	return t
}

// fleetNames returns the names and addresses of the hosts, the members and this machine.
func (s *server) fleetNames() []string {
	names := hostNames(s.node.State())
	members, _ := s.node.Members(context.Background()) // It fails only in a server that is ending.
	for _, m := range members {
		names = append(names, (&url.URL{Host: m.Address}).Hostname())
	}
	own, _ := net.InterfaceAddrs()
	for _, a := range own {
		ip, _, _ := strings.Cut(a.String(), "/")
		names = append(names, ip)
	}
	return names
}

// hostNames returns the names and addresses by which the record knows hosts.
func hostNames(st state.State) (names []string) {
	hosts := slices.Clip(st.Whole().Hosts)
	for _, h := range st.Hosts.All() {
		if h.Left != nil {
			hosts = append(hosts, *h.Left)
		}
	}
	for i := range hosts {
		names = append(names, hosts[i].InboundAddress)
		for _, uri := range []string{hosts[i].URI, hosts[i].PeerURI} {
			if u, err := url.Parse(uri); err == nil {
				names = append(names, u.Hostname())
			}
		}
	}
	return names
}

// checkSources returns an error for each volume that the plan for this server's own folder would fill from a file that
// it can't use. A missing one may have been uploaded.
func (s *server) checkSources(offered *spec.Spec, plan *plan.Plan) (errs []plan.Message) {
	volumes := sync.OnceValue(func() map[spec.Address]*spec.Volume { return spec.NewIndex(offered).Volumes })
	for i := range plan.Changes {
		ch := &plan.Changes[i]
		if !images.IsNewVolume(ch.Action, ch.Reason.Code) {
			continue
		}
		v := volumes()[ch.Address]
		if v == nil || !images.IsLocal(new(v.File())) {
			continue
		}
		source := images.ExamineSource(v, s.conf.Mode)
		if source.Err != nil && !s.uploads.LookUp(context.Background(), wireFiles(source.File))[0].Stored {
			errs = append(errs, source.Refusal())
		}
	}
	return errs
}

func wireFiles(image spec.Image) []wire.ImageFile {
	return []wire.ImageFile{{
		Path: image.Location, Written: image.Written, Format: image.Format, Compression: image.Compression,
		Checksum: image.Checksum, Digest: image.Content(),
	}}
}

// sweepImages removes the downloads that tenants no longer name, and what is left of the sources of volumes, until ctx
// ends. Every member does that, because any may have been the leader.
func (s *server) sweepImages(ctx context.Context) {
	for ctx.Err() == nil {
		changes := s.node.Changes()
		disk.SweepSources(s.conf.ImageDir(), s.node.State)
		if s.images.Sweep() {
			select {
			case <-changes:
			case <-ctx.Done():
			}
		}
		_ = loop.Sleep(ctx, time.Second)
	}
}

// uploadPeers lists the members, the healthy ones first.
func (s *server) uploadPeers(ctx context.Context) ([]uploads.Member, error) {
	known, err := s.node.Members(ctx)
	var healthy, others []uploads.Member
	for _, k := range known {
		m := uploads.Member{Name: k.ID, Address: k.Address, Voter: k.Voter, Self: k.ID == s.conf.Name}
		if k.Healthy || k.Leader {
			healthy = append(healthy, m)
		} else {
			others = append(others, m)
		}
	}
	return slices.Concat(healthy, others), err
}

// ReadSnapshot implements cloud.ImageReader.
func (b *apiBackend) ReadSnapshot(ctx context.Context, s *state.DiskSnapshot, w io.Writer) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error { return c.ReadSnapshot(ctx, s, w) })
}

// ReadDisk implements api.Disks.
func (b *apiBackend) ReadDisk(ctx context.Context, d disk.Readout) error {
	return b.callLeader(ctx, func(ctx context.Context, c *activeController) error { return c.ReadDisk(ctx, d) })
}

// FetchImage implements cloud.ImageReader.
func (b *apiBackend) FetchImage(ctx context.Context, image spec.Image) (file disk.File, err error) {
	err = b.callLeader(ctx, func(ctx context.Context, c *activeController) (err error) {
		file, err = c.backend.Source.Fetch(ctx, image, nil)
		return err
	})
	return file, err
}
