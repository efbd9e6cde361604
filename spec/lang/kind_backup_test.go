package lang

import (
	"fmt"
	"path"
	"strings"
	"testing"
	"time"

	"github.com/novaplan/novaplan/spec"
)

const nightly = "at = \"1:30\"\nwindow = \"4h\"\nfolder = \"b\"\nkeep_daily = 7\nbandwidth = 50"

// withBackups returns a folder with a backup block, and an instance with a body.
func withBackups(stack, body string) string {
	return "backup {\n" + stack + "\n}\n" + backupGuest(body)
}

func backupGuest(body string) string {
	return "flavor \"f\" {\nvcpus = 1\nram = 512\n}\nimage \"i\" { source = \"https://example.org/i.qcow2\" }\n" +
		"instance \"a\" {\ncount = 2\nflavor = flavor.f\nimage = image.i\n" + body + "\n}\n"
}

func TestInstancesInheritBackups(t *testing.T) {
	for body, edit := range map[string]func(*spec.Backup){
		"":                                      func(*spec.Backup) {},
		"backup { keep_daily = null }":          func(*spec.Backup) {},
		"backup { keep_daily = 0 }":             func(b *spec.Backup) { b.KeepDaily = 0 },
		"backup { bandwidth = count.index }":    func(b *spec.Backup) { b.BandwidthMiBps = 0 },
		"backup { pool = pool.p }":              func(b *spec.Backup) { b.Pool, b.Folder = "pool.p", "" },
		`backup { at = "" }`:                    func(b *spec.Backup) { b.At, b.StartWithin = "", 0 },
		"backup { enabled = count.index == 1 }": nil,
	} {
		f := mustLoad(t, map[string]string{
			"f.np.hcl":   withBackups(nightly, body) + "pool \"p\" { path = \"/p\" }\nmodule \"m\" { source = \"./m\" }\n",
			"m/m.np.hcl": backupGuest(`on_host_loss = "restore"`),
		}, Options{})
		wantAccepted(t, f)
		want := spec.Backup{
			Interval: oneDay, At: "01:30", StartWithin: 4 * time.Hour, Folder: "b", Keep: 7, KeepDaily: 7,
			BandwidthMiBps: 50,
		}
		if got := f.Spec.Instances[2].Backup; got == nil || *got != want {
			t.Errorf("%s: the module's instance has %+v", body, got)
		}
		if edit != nil {
			edit(&want)
		}
		if got := f.Spec.Instances[0].Backup; (got == nil) != (edit == nil) || got != nil && *got != want {
			t.Errorf("%s: got %+v", body, got)
		}
	}
	for _, stack := range []string{"parallel_per_host = 2\nbandwidth = 9", nightly + "\nenabled = false"} {
		if f := mustLoad(t, oneFile(withBackups(stack, "")), Options{}); f.Spec.Instances[0].Backup != nil {
			t.Errorf("%q makes backups", stack)
		}
	}
}

func TestMistakesInBackupPolicies(t *testing.T) {
	const tenant = "novaplan { stack = \"team\" }\n"
	for want, text := range map[string]string{
		"isn't a time of day":        withBackups(`at = "25:00"`, "backup { keep = 1 }"),
		"Did you mean Europe/Berlin": withBackups(nightly+"\ntime_zone = \"berlin\"", `on_host_loss = "restore"`),
		`"interval" is required`:     withBackups(`folder = "b"`, ""),
		"Missing argument":           withBackups("keep = 7", ""),
		"A window opens":             withBackups(`interval = "1d"`, `backup { window = "1h" }`),
		"A window lasts":             withBackups(nightly, `backup { window = "2d" }`),
		"whole days":                 withBackups(nightly, `backup { interval = "36h" }`),
		"parallel_per_host":          withBackups(nightly, "backup { parallel_per_host = 2 }"),
		"Duplicate backup":           withBackups(nightly, "") + "backup {}\n",
		"not enabled":                withBackups(nightly+"\nenabled = false", "backup { keep = 1 }"),
		"Only the host stack":        tenant + withBackups("parallel_per_host = 9", ""),
	} {
		f, diags := load(t, oneFile(text), Options{Catalog: func() (*spec.Spec, error) {
			return &spec.Spec{Stack: spec.DefaultStack}, nil
		}})
		if got := diagnosticsText(f, diags); len(diags) != 1 || !strings.Contains(got, want) {
			t.Errorf("want only %q, got:\n%s", want, got)
		}
	}
	for _, s := range []spec.Spec{
		{Backup: spec.BackupLimits{ParallelTotal: -1}},
		{Stack: "team", Tenant: true, Backup: spec.BackupLimits{BandwidthMiBps: 9}},
	} {
		if !Check(t.Context(), &s, nil).HasErrors() {
			t.Errorf("%+v is accepted", s.Backup)
		}
	}
}

func TestFolderIsReadAsMeantOrRefused(t *testing.T) {
	problem := func(folder string) string {
		return diagnosticsText(load(t, oneFile(withBackups(fmt.Sprintf("at = \"01:00\"\nfolder = %q", folder), "")), Options{}))
	}
	for folder, want := range map[string]string{
		"s3://backups/site-a": "bucket block", "s3:host/backups": "bucket block", "bucket.offsite": "bucket block",
		"nas:/export": "mount the share", "root@nas:backups": "mount the share", "smb://nas/b": "mount the share",
		`\\nas\backups`: "mount the share", "//nas/backups": "mount the share", `D:\backups`: "drive letters",
		"pool.nas": "without quotes", "~/backups": "No shell", "$HOME/b": "No shell", "/mnt/backups ": "space",
	} {
		if got := problem(folder); !strings.Contains(strings.Join(strings.Fields(got), " "), want) {
			t.Errorf("%s: want %q, got:\n%s", folder, want, got)
		}
		if plain := plainFolder(folder); problem(plain) != "" || path.Clean(plain) != path.Clean(folder) {
			t.Errorf("%s: the advice %q fails: %s", folder, plain, problem(plain))
		}
	}
	for _, folder := range []string{"backups", "../b", "/mnt/nas:1/b", "daily/01:00", "pool.nas/b"} {
		if got := problem(folder); got != "" {
			t.Errorf("%s: %s", folder, got)
		}
	}
}
