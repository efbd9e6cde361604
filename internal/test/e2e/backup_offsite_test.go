//go:build lab

package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/minio/minio-go/v7"

	"github.com/novaplan/novaplan/internal/test/s3test"
	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// offsiteBlocks declares the server's bucket with a new key, which it writes to a file too.
func offsiteBlocks(t testing.TB, server *minio.Core, keyFile string) string {
	tooltest.Need(t, "age", "age-keygen")
	key, err := exec.Command("age-keygen").Output()
	if err != nil || os.WriteFile(keyFile, key, 0o600) != nil {
		t.Fatal("no key was written: ", err)
	}
	return fmt.Sprintf(`backup_key "main" { private_key = %q }

bucket "far" {
  endpoint     = %q
  bucket       = %q
  access_key   = %q
  secret_key   = %q
  encrypt_with = backup_key.main
}
`, key, server.EndpointURL(), s3test.Bucket, s3test.AccessKey, s3test.SecretKey)
}

// TestBucketAndKeyRestoreAGuest takes each way into a bucket, and out again with another fleet and with standard tools.
func TestBucketAndKeyRestoreAGuest(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	const db = "instance.db"
	server, f := s3test.Start(t), newCounterFleet(t, 2, "")
	dir, place := f.lab.Shared.Outside, `folder   = "none"`
	blocks := offsiteBlocks(t, server, filepath.Join(dir, "backup.key"))
	f.use("e2e", "1", blocks+fmt.Sprintf(withBackups, "none"))
	f.apply()
	if out := f.run("doctor").stdout; !strings.Contains(out, "a test file was written, read and deleted") {
		t.Errorf("doctor says:\n%s", out)
	}
	other := &fleet{t: t, lab: f.lab, dir: t.TempDir(), config: t.TempDir(), image: f.image}
	other.use("other", "2", offsiteBlocks(t, server, filepath.Join(dir, "wrong.key")))
	other.apply()
	for n, next := range []string{
		"bucket = bucket.far", "pool = pool.shared\ncopy_to = bucket.far",
		"pool = pool.shared\ncopy_to = bucket.far\nencrypt_with = backup_key.main",
	} {
		f.edit("instances.np.hcl", place, next)
		place = next
		f.apply()
		f.lab.Exec("kvm1", "sh", "-c", "head -c 20M /dev/urandom >"+dir+"/noise")
		f.writeTo(db, 1, "write -s "+dir+"/noise 0 20M")
		f.writeTo(db, 1, "flush")
		if f.run("backup", db).ok(); n == 0 {
			openWithStandardTools(t, server, dir)
			f.lab.Exec("kvm1", "qemu-img", "compare", "-U", f.disksOf(db)["vdb"], dir+"/disk.qcow2")
			if r := other.run("backup", "scan", "bucket.far"); !strings.Contains(r.stdout+r.stderr, "opens 1 of") {
				t.Errorf("with a wrong key: %+v", r)
			}
			other.use("other", "2", blocks)
			other.apply()
		}
		f.writeTo(db, 1, fmt.Sprintf("write -P %d 30M 64k", n+1))
		f.writeTo(db, 1, "flush")
		f.run("backup", db).ok()
		all := f.status().Backups
		restore := []string{"restore", db, "-from", "bucket.far", "-backup", all[len(all)-1].ID, "-auto-approve"}
		if n == 0 {
			restore = append(restore, "-pool", "local")
		} else {
			restore = append(restore, "-disk", "root,volume.data=volume.db-disk1")
		}
		other.run(restore...).ok()
		f.lab.Exec("kvm2", "qemu-img", "compare", "-U", f.disksOf(db)["vdb"], other.disksOf(db)["vdb"])
	}
	f.run("backup", "verify").ok()
	f.run("backup", "delete", db, "-auto-approve").ok()
	for o := range server.ListObjectsIter(t.Context(), s3test.Bucket, minio.ListObjectsOptions{}) {
		t.Errorf("%s is left (%v)", o.Key, o.Err)
	}
}

// openWithStandardTools makes disk.qcow2 of the second disk of the bucket's only backup, as the manual says.
func openWithStandardTools(t *testing.T, server *minio.Core, dir string) {
	files := t.TempDir()
	for o := range server.ListObjectsIter(t.Context(), s3test.Bucket, minio.ListObjectsOptions{}) {
		err := server.FGetObject(t.Context(), s3test.Bucket, o.Key, filepath.Join(files, o.Key), minio.GetObjectOptions{})
		if err != nil || !strings.HasSuffix(o.Key, ".age") {
			t.Fatalf("%s: %v", o.Key, err)
		}
	}
	recipe := exec.Command("bash", "-eo", "pipefail", "-c", `age -d -i backup.key "$0"/*.json.age | grep instance.db
		test "$(cat "$0"/* | wc -c)" -gt 20000000
		cat "$0"/*.1.qcow2.zst.age* | age -d -i backup.key | zstd -d -o disk.qcow2`, files)
	recipe.Dir = dir
	if out, err := recipe.CombinedOutput(); err != nil {
		t.Fatalf("%v: %s", err, out)
	}
}

// offsiteScenario kills an encrypted backup into a pool, which is then copied to a bucket.
func offsiteScenario(nextIsWhole deed) killScenario {
	backup := []string{"backup", trialDB}
	rules := strings.Replace(backsUp, "}", "copy_to = bucket.far\nencrypt_with = backup_key.main\n}", 1)
	hasBucket := func(k *trial) {
		k.write("offsite.np.hcl", offsiteBlocks(k.t, s3test.Start(k.t), filepath.Join(k.t.TempDir(), "key")))
	}
	return killScenario{name: "backup-offsite", sequence: "elsewhere snapshot", from: "backup", also: []string{"sending"},
		prepare: after(hasBucket, has(made, "# more", rules), runs(backup...), marks, works)(backup...),
		then: inTurn(nextIsWhole, runs("backup", "verify"), func(k *trial) {
			for _, b := range k.status().Backups {
				if len(b.Copies) != 1 {
					k.t.Errorf("%s has the copies %q", b.ID, b.Copies)
				}
			}
		})}
}
