// Package packaging_test builds the Debian package and looks at what is in it.
package packaging_test

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

// run runs a command and returns its output.
func run(t *testing.T, dir, name string, args ...string) string {
	t.Helper()
	cmd := exec.Command(name, args...)
	cmd.Dir = dir
	cmd.Env = append(os.Environ(), "SOURCE_DATE_EPOCH=1795000000", "DPKG_DEB_COMPRESSOR_LEVEL=1")
	var out, errs bytes.Buffer
	cmd.Stdout, cmd.Stderr = &out, &errs
	if err := cmd.Run(); err != nil {
		t.Fatalf("%s %s: %v\n%s%s", name, strings.Join(args, " "), err, out.String(), errs.String())
	}
	return out.String()
}

// standIn is a script that replaces the novaplan binary, since only its location matters here. It can write a manual
// page.
const standIn = "#!/bin/sh\n[ \"$1\" != man ] || echo '.TH NOVAPLAN 1' > \"$2/novaplan.1\"\n"

// build builds the package of a stand-in into dir.
func build(t *testing.T, version, dir string) string {
	t.Helper()
	if _, err := exec.LookPath("dpkg-deb"); err != nil {
		t.Skip("dpkg-deb isn't here: packages are built on Debian")
	}
	binary := filepath.Join(t.TempDir(), "novaplan")
	if err := os.WriteFile(binary, []byte(standIn), 0o755); err != nil {
		t.Fatal(err)
	}
	return strings.TrimSpace(run(t, ".", "./build-deb", binary, version, dir))
}

var listed = regexp.MustCompile(`(?m)^(\S+)\s+(\S+)\s+\d+ \S+ \S+ \./(\S*)$`)

func TestDebianPackage(t *testing.T) {
	deb := build(t, "v1.2.3-4-gabcdef", t.TempDir())
	if got := run(t, ".", "dpkg-deb", "-f", deb, "Version"); got != "1.2.3+4+gabcdef\n" {
		t.Errorf("version %s", got)
	}
	found := map[string]string{}
	for _, m := range listed.FindAllStringSubmatch(run(t, ".", "dpkg-deb", "-c", deb), -1) {
		found[m[3]] = m[1] + " " + m[2]
	}
	for path, want := range map[string]string{
		"usr/bin/novaplan":                                 "-rwxr-xr-x root/root",
		"usr/lib/systemd/system/novaplan.service":          "-rw-r--r-- root/root",
		"usr/lib/systemd/system/novaplan-dnsmasq@.service": "-rw-r--r-- root/root",
		"usr/lib/novaplan/run-dnsmasq":                     "-rwxr-xr-x root/root",
		"etc/novaplan/server.hcl":                          "-rw-r----- root/root",
		"etc/novaplan/credentials/":                        "drwx------ root/root",
		"usr/share/doc/novaplan/copyright":                 "-rw-r--r-- root/root",
		"usr/share/doc/novaplan/docs/servers/servers.md":   "-rw-r--r-- root/root",
		"usr/share/novaplan/prometheus/alerts.yml":         "-rw-r--r-- root/root",
		"usr/share/novaplan/grafana/novaplan.json":         "-rw-r--r-- root/root",
		"usr/share/man/man1/novaplan.1.gz":                 "-rw-r--r-- root/root",
		"usr/share/bash-completion/completions/novaplan":   "-rw-r--r-- root/root",
	} {
		if found[path] != want {
			t.Errorf("%s is %q, want %q", path, found[path], want)
		}
	}
	for path := range found {
		if strings.HasPrefix(path, "var/") || strings.HasPrefix(path, "root/") {
			t.Errorf("%s doesn't belong into a package", path)
		}
	}
	tree := t.TempDir()
	run(t, ".", "dpkg-deb", "-R", deb, tree)
	for file, want := range map[string]string{"conffiles": "/etc/novaplan/server.hcl\n"} {
		got, err := os.ReadFile(filepath.Join(tree, "DEBIAN", file))
		if err != nil || string(got) != want {
			t.Errorf("%s: %q, %v", file, got, err)
		}
	}
	checkManual(t, tree, filepath.Join(tree, "usr/share/doc/novaplan"))
	run(t, tree, "md5sum", "--quiet", "-c", "DEBIAN/md5sums")
	for _, script := range []string{"postinst", "prerm", "postrm"} {
		run(t, tree, "sh", "-n", "DEBIAN/"+script)
	}
}

// TestDebianVersions checks that dpkg orders the versions derived from git describe chronologically.
func TestDebianVersions(t *testing.T) {
	notices := filepath.Join(t.TempDir(), "notices")
	check(t, os.WriteFile(notices, []byte(run(t, ".", "./notices")), 0o644))
	t.Setenv("NOVAPLAN_NOTICES", notices)
	last := "0~20250101000000+abcdef0"
	for _, c := range []struct{ described, want string }{
		{"v1.2.3-alpha.1", "1.2.3~alpha.1"},
		{"v1.2.3-rc1", "1.2.3~rc1"},
		{"v1.2.3-rc1-4-gabcdef", "1.2.3~rc1+4+gabcdef"},
		{"v1.2.3-rc2", "1.2.3~rc2"},
		{"v1.2.3", "1.2.3"},
		{"v1.2.3-4-gabcdef", "1.2.3+4+gabcdef"},
		{"v1.2.3-4-gabcdef-dirty", "1.2.3+4+gabcdef+dirty"},
		{"v1.2.4-rc1", "1.2.4~rc1"},
	} {
		deb := build(t, c.described, t.TempDir())
		got := strings.TrimSpace(run(t, ".", "dpkg-deb", "-f", deb, "Version"))
		if got != c.want {
			t.Errorf("%s becomes %s, want %s", c.described, got, c.want)
		}
		run(t, ".", "dpkg", "--compare-versions", last, "lt", got)
		last = got
	}
}

// TestPackageIsReproducible builds twice and compares the bytes.
func TestPackageIsReproducible(t *testing.T) {
	var content [2][]byte
	var names [2]string
	for i := range content {
		deb := build(t, "abcdef0", t.TempDir())
		data, err := os.ReadFile(deb)
		if err != nil {
			t.Fatal(err)
		}
		content[i], names[i] = data, filepath.Base(deb)
	}
	if !bytes.Equal(content[0], content[1]) || names[0] != names[1] {
		t.Errorf("two builds of the same differ: %v", names)
	}
	if !strings.HasPrefix(names[0], "novaplan_0~20261118") {
		t.Errorf("a build between releases is called %s", names[0])
	}
}

// TestServiceRunsWhatIsPackaged compares the paths of the service with those of the package.
func TestServiceRunsWhatIsPackaged(t *testing.T) {
	unit, err := os.ReadFile("novaplan.service")
	if err != nil {
		t.Fatal(err)
	}
	set := map[string]string{}
	for line := range strings.Lines(string(unit)) {
		if name, value, ok := strings.Cut(strings.TrimSpace(line), "="); ok && !strings.HasPrefix(name, "#") {
			set[name] = value
		}
	}
	got := map[string]string{}
	want := map[string]string{
		"Type": "notify", "ExecStart": "/usr/bin/novaplan server -config /etc/novaplan/server.hcl", "User": "novaplan",
		"StateDirectory": "novaplan",
		"LoadCredential": "novaplan:/etc/novaplan/credentials", "WatchdogSec": "30", "Restart": "on-failure",
		"StartLimitIntervalSec": "0", "ProtectSystem": "strict", "NoNewPrivileges": "true", "KillMode": "mixed",
	}
	for name := range want {
		got[name] = set[name]
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Error(diff)
	}
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		t.Skip("systemd-analyze isn't here to check the rest")
	}
	// The command fails where novaplan isn't installed, so only its output is checked.
	out, _ := exec.Command("systemd-analyze", "verify", "./novaplan.service",
		"./novaplan-dnsmasq@.service").CombinedOutput()
	for line := range strings.Lines(string(out)) {
		if strings.Contains(line, "novaplan") && !strings.Contains(line, "not executable") &&
			!strings.Contains(line, "'man ") {
			t.Errorf("systemd: %s", line)
		}
	}
}
