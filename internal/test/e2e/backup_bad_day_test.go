//go:build lab

package e2e

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/http/httputil"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/minio/minio-go/v7"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/test/s3test"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// withLargeVolume declares a guest with a local volume of some size, and further blocks.
const withLargeVolume = `
scheduler { disk_allocation_ratio = 1000 }

volume "data" {
  size = %q
  pool = pool.local
}

instance "db" {
  flavor           = flavor.tiny
  image            = image.linux
  pool             = pool.local
  shutdown_timeout = "1s"
  nic { network = network.lan }
  attach { volume = volume.data }
  %s
}
`

const largeDB = "instance.db"

// fillVolume has the guest write so many MiB that don't compress.
func (f *fleet) fillVolume(mib int) {
	noise := f.lab.Shared.Outside + "/noise"
	f.lab.Exec("kvm1", "sh", "-c", "head -c 32M /dev/urandom >"+noise)
	for at := 0; at < mib; at += 32 {
		f.writeTo(largeDB, 1, fmt.Sprintf("write -s %s %dM 32M", noise, at))
	}
	f.writeTo(largeDB, 1, "flush")
}

// checkCopyOf restores a backup into a copy, and compares the copy's volume with the guest's.
func (f *fleet) checkCopyOf(id string) {
	f.t.Helper()
	f.writeTo(largeDB, 1, "flush")
	f.run("restore", "-copy", id, "-auto-approve").ok()
	outside := func(address string) string {
		return filepath.Join(f.lab.Host(f.instance(address).HostName).Local.Outside, filepath.Base(f.disksOf(address)["vdb"]))
	}
	if out, err := exec.Command("qemu-img", "compare", "-U", outside(largeDB), outside("instance.db-copy")).CombinedOutput(); err != nil {
		f.t.Fatalf("the copy of %s differs: %s", id, out)
	}
	f.must(os.Remove(filepath.Join(f.dir, "restored-db-copy.np.hcl")))
	f.apply()
}

// backUpLarge makes a backup, and returns it with its volume.
func (f *fleet) backUpLarge() (wire.Backup, wire.BackupDisk) {
	f.t.Helper()
	f.run("backup", largeDB).ok()
	all := f.status().Backups
	return all[len(all)-1], all[len(all)-1].Disks[1]
}

// countedBody adds what is read to a counter.
type countedBody struct {
	io.ReadCloser
	bytes *atomic.Int64
}

func (b countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	return n, err
}

// serveBucket offers a bucket in the lab, and returns its blocks and the counter of its uploads.
func (f *fleet) serveBucket(server *minio.Core) (blocks string, sent *atomic.Int64) {
	sent, proxy := new(atomic.Int64), httputil.NewSingleHostReverseProxy(server.EndpointURL())
	listener, err := net.Listen("tcp", f.lab.Gateway+":0")
	f.must(err)
	front := &httptest.Server{Listener: listener, Config: &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			r.Body = countedBody{r.Body, sent}
			proxy.ServeHTTP(w, r)
		}),
	}}
	front.Start()
	f.t.Cleanup(front.Close)
	blocks = offsiteBlocks(f.t, server, filepath.Join(f.t.TempDir(), "key"))
	return strings.Replace(blocks, server.EndpointURL().String(), front.URL, 1), sent
}

// keepWriting has the guest write a MiB each second to the offsets that at returns, until stop is called.
func (f *fleet) keepWriting(written *atomic.Int64, at func(n int64) int64) (stop func()) {
	ctx, cancel := context.WithCancel(f.t.Context())
	var writer sync.WaitGroup
	in := f.instance(largeDB)
	writer.Go(func() {
		for loop.Sleep(ctx, time.Second) == nil {
			n := written.Add(1<<20) >> 20
			_, _ = f.lab.TryVirsh(in.HostName, "qemu-monitor-command", in.Domain, "--hmp", fmt.Sprintf( // It may have left.
				`qemu-io -d /machine/peripheral/virtio-disk1/virtio-backend "write -P %d %dM 1M"`, 1+n%200, at(n)))
		}
	})
	return func() { cancel(); writer.Wait() }
}

// TestBackupIntoABucketGetsDoneOnABadDay backs 8 GiB up while the guest writes, five leaders die and its host is drained.
func TestBackupIntoABucketGetsDoneOnABadDay(t *testing.T) {
	tier.Of(t, tier.All)
	const mib = 8 << 10
	c := serveByTrio(newCounterFleet(t, 2, ""))
	c.patience = 30 * time.Minute
	blocks, sent := c.serveBucket(s3test.Start(t))
	c.use("e2e", "12", blocks+fmt.Sprintf(withLargeVolume, "16GiB", "backup {\ninterval = \"30d\"\nbucket = bucket.far\n}"))
	c.drain("2")
	c.apply()
	c.fillVolume(mib)
	var written atomic.Int64
	stop := c.keepWriting(&written, func(n int64) int64 { return n * 2749 % mib })
	awaitSent := func(bytes int64) {
		for deadline := time.Now().Add(c.patience); sent.Load() < bytes; time.Sleep(100 * time.Millisecond) {
			if time.Now().After(deadline) {
				t.Fatalf("only %d bytes were sent", sent.Load())
			}
		}
	}
	backup := c.begin("backup", largeDB)
	for n := range int64(5) {
		awaitSent((n + 1) * 1300 << 20)
		victim := c.leader()
		c.kill(victim)
		c.leader()
		c.start(victim)
	}
	awaitSent(sent.Load() + 500<<20)
	c.run("cancel", largeDB, "-auto-approve").ok() // A backup by hand doesn't give way by itself.
	backup.wait()
	stop() // The schedule may go on with the backup as soon as the guest has moved.
	c.drain("1")
	c.apply()

	backup = c.begin("backup", largeDB)
	awaitSent(sent.Load() + 16<<20) // Its instant has passed, so these writes must not be in it.
	stop = c.keepWriting(&written, func(n int64) int64 { return mib + n%64 })
	backup.wait().ok()
	stop()
	c.writeTo(largeDB, 1, fmt.Sprintf("write -z %dM 64M", mib))
	ratio := float64(sent.Load()) / float64(mib<<20+written.Load())
	if t.Logf("%d MiB were sent for %d MiB of changes: %.2f times the data", sent.Load()>>20, written.Load()>>20, ratio); ratio >= 1.5 {
		t.Error("that is too much")
	}
	s := c.status()
	if len(s.UnfinishedBackups) > 0 {
		t.Errorf("%+v is left", s.UnfinishedBackups)
	}
	c.checkCopyOf(s.Backups[0].ID)
}

// TestChangesSurviveMovesAndCrashes takes a guest with a replica through both, with backups into a folder and a pool.
func TestChangesSurviveMovesAndCrashes(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	for name, place := range map[string]string{"folder": fmt.Sprintf("folder = %q", t.TempDir()), "pool": "pool = pool.shared"} {
		t.Run(name, func(t *testing.T) {
			f := newCounterFleet(t, 2, "")
			f.use("e2e", "12", fmt.Sprintf(withLargeVolume, "1GiB", "backup {\ninterval = \"30d\"\n"+place+"\n}\n# more"))
			f.apply()
			f.fillVolume(160)
			f.edit("instances.np.hcl", "# more", `replica { interval = "10s" }`)
			f.apply()
			f.backUpLarge()
			f.writeTo(largeDB, 1, "write -P 1 20M 64k")
			if out := f.run("migrate", largeDB).ok().stdout; !strings.Contains(out, "replica") {
				t.Errorf("the move doesn't use the replica:\n%s", out)
			}
			f.writeTo(largeDB, 1, "write -P 2 70M 64k")
			if b, d := f.backUpLarge(); b.Parent == "" || d.Compared || d.StoredBytes > 1<<20 {
				t.Errorf("after a move, the backup has %+v", d)
			}
			for _, command := range []string{"write -P 3 4k 4k", "write -z 100M 2M", "discard 140M 1M", "write -P 4 900M 4k", "flush"} {
				f.writeTo(largeDB, 1, command)
			}
			host := f.instance(largeDB).HostName
			f.lab.KillHost(host)
			f.lab.StartLibvirtd(host)
			f.apply()
			f.run("migrate", largeDB).ok() // Its disks are then what the replica had.
			f.lab.Exec(f.instance(largeDB).HostName, "qemu-io", "-r", "-U", "-c", "read -P 3 4k 4k", "-c", "read -P 1 20M 64k",
				"-c", "read -P 0 100M 2M", "-c", "read -P 4 900M 4k", f.disksOf(largeDB)["vdb"])
			b, d := f.backUpLarge()
			if b.Parent == "" || !d.Compared || d.StoredBytes > 4<<20 {
				t.Errorf("after a crash, the backup has %+v", d)
			}
			f.checkCopyOf(b.ID)
		})
	}
}

// TestOneFileComesOutOfALargeBackup follows the manual, with file systems whose newest file is only in their journal.
func TestOneFileComesOutOfALargeBackup(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	tooltest.Need(t, "guestfish", "dumpe2fs", "xfs_repair")
	page, err := os.ReadFile("../../../docs/data/downloads.md")
	recipe := regexp.MustCompile(`(?m)^novaplan (backup serve .*) &\n(guestfish .*)`).FindStringSubmatch(string(page))
	if recipe == nil {
		t.Fatalf("the manual has no recipe: %v", err)
	}
	f := newCounterFleet(t, 1, "")
	sh := func(script string) string {
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = f.dir, append(os.Environ(), "LIBGUESTFS_BACKEND_SETTINGS=force_tcg") // like the lab
		out, err := cmd.CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v\n%s", script, err, out)
		}
		return string(out)
	}
	script, blocks := "run\n", ""
	for n, system := range []string{"ext4", "xfs"} {
		script += strings.NewReplacer("DEV", fmt.Sprintf("/dev/sd%c", 'a'+n), "FS", system).Replace(
			"mkfs FS DEV\nmkmountpoint /FS\nmount DEV /FS\nmkdir /FS/etc\nwrite /FS/etc/fstab newest\n")
		blocks += fmt.Sprintf("volume %q {\nsize = \"2TiB\"\npool = pool.local\nsource = \"%[1]s.raw\"\n"+
			"backup {\ninterval = \"30d\"\nfolder = %q\n}\n}\n", system, t.TempDir())
	}
	f.write("script", script+"sync\n! cp ext4.mounted ext4.raw && cp xfs.mounted xfs.raw\n")
	if out := sh(`truncate -s 512M ext4.mounted xfs.mounted
		guestfish --format=raw -a ext4.mounted -a xfs.mounted -f script
		dumpe2fs -h ext4.raw; xfs_repair -n xfs.raw || true`); !strings.Contains(out, "needs_recovery") ||
		!strings.Contains(out, "valuable metadata changes") {
		t.Fatalf("no journal is left to replay:\n%s", out)
	}
	f.use("e2e", "1", blocks)
	f.edit("hosts.np.hcl", "  bridge_mappings", "  capacity { disk = \"100TiB\" }\n  bridge_mappings")
	f.apply()
	for _, volume := range []string{"volume.ext4", "volume.xfs"} {
		f.run("backup", volume).ok()
		serve := f.begin(strings.Fields(strings.Replace(recipe[1], " db ", " "+volume+" ", 1))...)
		serve.line()
		sh(strings.Replace(recipe[2], " -i ", " -m /dev/sda ", 1)) // It has no system to inspect.
		serve.signal(syscall.SIGINT)
		said := serve.wait().ok().stderr
		if got, _ := os.ReadFile(filepath.Join(f.dir, "fstab")); !bytes.Equal(got, []byte("newest")) ||
			!regexp.MustCompile(`\b\d\d?(\.\d)? MiB of the disk`).MatchString(said) {
			t.Errorf("%s has given %q", volume, got)
		}
		t.Log(said)
		f.must(os.Remove(filepath.Join(f.dir, "fstab")))
	}
}
