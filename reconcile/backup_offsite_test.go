package reconcile_test

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"filippo.io/age"

	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
	"github.com/novaplan/novaplan/planner/plan"
	"github.com/novaplan/novaplan/spec"
)

// offsite returns a setup in which the instance has two backups by these rules, and the bucket a key.
func offsite(rules spec.Backup) func(*fleet) {
	return func(f *fleet) {
		//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
		key, err := age.GenerateX25519Identity()
		f.must(err)
		secret, err := f.opts.Seal(key.String())
		f.must(err)
		f.spec.BackupKeys = []spec.BackupKey{
			{Address: "backup_key.main", Name: "main", PrivateKey: secret, Recipient: key.Recipient().String()},
		}
		f.spec.Buckets = []spec.Bucket{
			{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far", Key: "backup_key.main"},
		}
		f.wantInstances(1)
		f.volumes(1024, 0)
		f.apply()
		b := rules
		b.Interval, b.Keep, b.FullEvery = 1000*time.Hour, 1, 2
		f.spec.Instances[0].Backup = &b
		for f.apply(); f.rec.State().Backups.Len() < 2; {
			f.backUpNow()
		}
		time.Sleep(time.Second) // The next backup is the newest, and prunes these.
	}
}

var (
	inBucket        = offsite(spec.Backup{Bucket: "bucket.far"})
	copiedToBucket  = offsite(spec.Backup{Folder: "daily", CopyTo: "bucket.far"})
	encryptedInPool = offsite(spec.Backup{Pool: "pool.vms", Key: "backup_key.main"})
)

func withCopies(t *testing.T, test func(*fleet)) {
	synctest.Test(t, func(t *testing.T) {
		f := newFleet(t, 1, false)
		f.startController()
		defer f.kill()
		copiedToBucket(f)
		test(f)
		f.checkBackupFiles()
		for _, b := range f.rec.State().Backups.All() {
			if !b.HasManagedCopy() || b.Damage != "" {
				t.Errorf("in the end there is %+v", b)
			}
		}
	})
}

func (f *fleet) verifyNewest() string {
	in, _ := f.vm(0)
	f.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: f.rec.State().BackupsOf(in.UUID)[0].Address()})
	return f.lastOperation(state.TendBackups).Error
}

func TestOutageOfBucketKeepsItsCopiesAndPrunesTheRest(t *testing.T) {
	withCopies(t, func(f *fleet) {
		f.must(os.Rename(f.bucketDir(), f.bucketDir()+".away"))
		f.must(os.WriteFile(f.bucketDir(), nil, 0o600))
		if got := f.verifyNewest(); !strings.Contains(got, "can't be read") {
			f.t.Errorf("verify says %q", got)
		}
		for range 3 {
			if f.do(backUp); !strings.Contains(f.lastOperation(state.SnapshotOrBackup).Error, "its copy has failed") {
				f.t.Fatal(f.dump())
			}
		}
		if got := f.kindsOfBackups(); got != "FF ii FF" {
			f.t.Errorf("during the outage the backups are %q", got)
		}
		f.must(os.Remove(f.bucketDir()))
		f.must(os.Rename(f.bucketDir()+".away", f.bucketDir()))
		if f.backUpNow(); f.kindsOfBackups() != "FF ii" {
			f.t.Errorf("afterwards the backups are %q", f.kindsOfBackups())
		}
	})
}

func TestDamagedCopyIsFoundAndMadeAgain(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, damage := range damages {
		withCopies(t, func(f *fleet) {
			file := filepath.Join(f.bucketDir(), "np-backup-"+f.backUpNow().ID)
			f.must(damage(file+".0.qcow2.zst.age", file+".json.age"))
			if name != "a missing disk" && !strings.Contains(f.verifyNewest(), "no longer counts") { // A list shows that.
				f.t.Errorf("verify overlooks %s", name)
			}
			if f.backUpNow(); f.verifyNewest() != "" || f.kindsOfBackups() != "FF ii" {
				f.t.Errorf("after %s:\n%s", name, f.dump())
			}
		})
	}
}

func TestCopyReplacesLostOriginal(t *testing.T) {
	withCopies(t, func(f *fleet) {
		f.must(os.RemoveAll(filepath.Join(f.opts.Backups.Root, "daily")))
		f.do(plan.Ask{Action: plan.AskScanBackups, Instance: "bucket.far"})
		if f.do(restoreLatest); f.lastOperation(state.RebuildOrRestore).Phase != state.Done {
			f.t.Fatal(f.dump())
		}
		if f.backUpNow(); f.kindsOfBackups() != "FF" {
			f.t.Errorf("the backups are %q", f.kindsOfBackups())
		}
	})
}
