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
func offsite(rules spec.Backup) func(*lab) {
	return func(l *lab) {
		//lint:ignore SA1019 Backups use X25519, the only native key that Debian's age can open.
		key, err := age.GenerateX25519Identity()
		l.must(err)
		secret, err := l.opts.Seal(key.String())
		l.must(err)
		l.spec.BackupKeys = []spec.BackupKey{
			{Address: "backup_key.main", Name: "main", PrivateKey: secret, Recipient: key.Recipient().String()},
		}
		l.spec.Buckets = []spec.Bucket{
			{Address: "bucket.far", Name: "far", Endpoint: "http://localhost", Bucket: "far", Key: "backup_key.main"},
		}
		l.wantInstances(1)
		l.volumes(1024, 0)
		l.apply()
		b := rules
		b.Interval, b.Keep, b.FullEvery = 1000*time.Hour, 1, 2
		l.spec.Instances[0].Backup = &b
		for l.apply(); l.rec.State().Backups.Len() < 2; {
			l.backUpNow()
		}
		time.Sleep(time.Second) // The next backup is the newest, and prunes these.
	}
}

var (
	inBucket        = offsite(spec.Backup{Bucket: "bucket.far"})
	copiedToBucket  = offsite(spec.Backup{Folder: "daily", CopyTo: "bucket.far"})
	encryptedInPool = offsite(spec.Backup{Pool: "pool.vms", Key: "backup_key.main"})
)

func (l *lab) bucketDir() string {
	return filepath.Join(l.opts.Backups.Root, "buckets/http/localhost/far")
}

func withCopies(t *testing.T, test func(*lab)) {
	synctest.Test(t, func(t *testing.T) {
		l := newLab(t, 1, false)
		l.startController()
		defer l.kill()
		copiedToBucket(l)
		test(l)
		l.checkBackupFiles()
		for _, b := range l.rec.State().Backups.All() {
			if !b.HasManagedCopy() || b.Damage != "" {
				t.Errorf("in the end there is %+v", b)
			}
		}
	})
}

func (l *lab) verifyNewest() string {
	in, _ := l.vm(0)
	l.do(plan.Ask{Action: plan.AskVerifyBackup, Instance: l.rec.State().BackupsOf(in.UUID)[0].Address()})
	return l.lastOperation(state.TendBackups).Error
}

func TestOutageOfBucketKeepsItsCopiesAndPrunesTheRest(t *testing.T) {
	withCopies(t, func(l *lab) {
		l.must(os.Rename(l.bucketDir(), l.bucketDir()+".away"))
		l.must(os.WriteFile(l.bucketDir(), nil, 0o600))
		if got := l.verifyNewest(); !strings.Contains(got, "can't be read") {
			l.t.Errorf("verify says %q", got)
		}
		for range 3 {
			if l.do(backUp); !strings.Contains(l.lastOperation(state.TakeSnapshot).Error, "its copy has failed") {
				l.t.Fatal(l.dump())
			}
		}
		if got := l.kindsOfBackups(); got != "FF ii FF" {
			l.t.Errorf("during the outage the backups are %q", got)
		}
		l.must(os.Remove(l.bucketDir()))
		l.must(os.Rename(l.bucketDir()+".away", l.bucketDir()))
		if l.backUpNow(); l.kindsOfBackups() != "FF ii" {
			l.t.Errorf("afterwards the backups are %q", l.kindsOfBackups())
		}
	})
}

func TestDamagedCopyIsFoundAndMadeAgain(t *testing.T) {
	tier.Of(t, tier.CI)
	for name, damage := range damages {
		withCopies(t, func(l *lab) {
			file := filepath.Join(l.bucketDir(), "np-backup-"+l.backUpNow().ID)
			l.must(damage(file+".0.qcow2.zst.age", file+".json.age"))
			if name != "a missing disk" && !strings.Contains(l.verifyNewest(), "no longer counts") { // A list shows that.
				l.t.Errorf("verify overlooks %s", name)
			}
			if l.backUpNow(); l.verifyNewest() != "" || l.kindsOfBackups() != "FF ii" {
				l.t.Errorf("after %s:\n%s", name, l.dump())
			}
		})
	}
}

func TestCopyReplacesLostOriginal(t *testing.T) {
	withCopies(t, func(l *lab) {
		l.must(os.RemoveAll(filepath.Join(l.opts.Backups.Root, "daily")))
		l.do(plan.Ask{Action: plan.AskScanBackups, Instance: "bucket.far"})
		if l.do(restoreLatest); l.lastOperation(state.Rebuild).Phase != state.Done {
			l.t.Fatal(l.dump())
		}
		if l.backUpNow(); l.kindsOfBackups() != "FF" {
			l.t.Errorf("the backups are %q", l.kindsOfBackups())
		}
	})
}
