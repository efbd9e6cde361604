package packaging_test

import (
	"bufio"
	"crypto/tls"
	"crypto/x509"
	"debug/buildinfo"
	"io"
	"io/fs"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest"
	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

const (
	module = "github.com/novaplan/novaplan"
	// installedVersion is constant, because the version is part of the build cache's keys.
	installedVersion = "v0.99.0"
)

// TestInstall installs novaplan as users do, and uses it outside the checkout. The Debian package gets the binary that
// go install has built, which saves a second build.
func TestInstall(t *testing.T) {
	tier.Of(t, tier.All)
	tooltest.Need(t, "git", "dpkg-deb")
	binary := goInstall(t, publish(t))
	t.Run("go install", func(t *testing.T) { useInstalled(t, binary) })
	t.Run("Debian package", func(t *testing.T) {
		deb, root := strings.TrimSpace(run(t, ".", "./build-deb", binary, installedVersion, t.TempDir())), t.TempDir()
		run(t, root, "dpkg-deb", "-x", deb, ".")
		useInstalled(t, filepath.Join(root, "usr/bin/novaplan"))

		info, err := buildinfo.ReadFile(binary)
		check(t, err)
		notices := read(t, filepath.Join(root, "usr/share/doc/novaplan/copyright"))
		for _, linked := range info.Deps {
			if !strings.Contains(notices, "======== "+linked.Path+" "+linked.Version+": ") {
				t.Errorf("the package lacks the licence of %s", linked.Path)
			}
		}
	})
}

// publish commits the working tree to a new repository, tags it, and returns the repository's URL.
func publish(t *testing.T) string {
	t.Setenv("GIT_CONFIG_GLOBAL", os.DevNull)
	repository := t.TempDir()
	run(t, repository, "git", "init", "--bare")
	git := func(args ...string) string {
		return run(t, "..", "git", append([]string{
			"--git-dir", repository, "--work-tree", ".", "-c", "core.compression=0", "-c", "gc.auto=0",
			"-c", "user.name=test", "-c", "user.email=test@example.com",
		}, args...)...)
	}
	git("add", "--all")
	git("commit", "--quiet", "--message", "Release")
	git("tag", installedVersion)
	for name := range strings.SplitSeq(git("ls-files", "-z"), "\x00") {
		_, _ = os.Stat(filepath.Join("..", name)) // An edit of the file now invalidates go test's cached result.
	}
	return "file://" + repository
}

// goInstall installs the command from a repository, and returns its path. A module cache of its own keeps the made-up
// version out of the user's, which serves the dependencies. With -trimpath those aren't compiled again.
func goInstall(t *testing.T, url string) string {
	goEnv := func(name string) string { return strings.TrimSpace(run(t, ".", "go", "env", name)) }
	bin := t.TempDir()
	run(t, bin, "env", "GOBIN="+bin, "GOMODCACHE="+t.TempDir(), "GOTOOLCHAIN=local", "GOSUMDB=off",
		"GOPROXY=file://"+goEnv("GOMODCACHE")+"/cache/download,"+goEnv("GOPROXY"), "GONOPROXY=github.com/novaplan",
		"GIT_ALLOW_PROTOCOL=file", "GIT_CONFIG_COUNT=1",
		"GIT_CONFIG_KEY_0=url."+url+".insteadOf", "GIT_CONFIG_VALUE_0=https://"+module,
		"go", "install", "-trimpath", "-modcacherw", "-ldflags=-w",
		"-gcflags="+module+"/...=-N -l -dwarf=false", // Unoptimised code compiles in half the time.
		module+"/cmd/novaplan@"+installedVersion)
	return filepath.Join(bin, "novaplan")
}

// useInstalled builds a simulated fleet, drains a host, and loads the page with its consoles from a server.
func useInstalled(t *testing.T, binary string) {
	dir := t.TempDir()
	env := []string{"HOME=" + t.TempDir(), "PATH=" + os.Getenv("PATH")}
	command := func(line string) *exec.Cmd {
		cmd := exec.CommandContext(t.Context(), binary, strings.Fields(line)...)
		cmd.Dir, cmd.Env = dir, env
		return cmd
	}
	expect := func(line, want string) {
		t.Helper()
		if out, err := command(line).CombinedOutput(); err != nil || !strings.Contains(string(out), want) {
			t.Fatalf("novaplan %s: %v, want %q in:\n%s", line, err, want, out)
		}
	}
	write := func(name, text string) { check(t, os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600)) }

	expect("version", installedVersion)
	fleet := read(t, "../examples/simulated/fleet.np.hcl")
	write("fleet.np.hcl", fleet)
	expect("apply -auto-approve", "operations done")
	write("fleet.np.hcl", strings.Replace(fleet, `"active"`, `each.key == "a" ? "drain" : "active"`, 1))
	expect("apply -auto-approve", " live); 0 to interrupt")
	expect("plan", "No changes")

	expect("tls ca create", "ca.pem")
	expect("tls cert create -server one", "server-one.pem")
	write("server.hcl", serverConfig)
	loadPage(t, startServer(t, command("server -config server.hcl")), read(t, filepath.Join(dir, "ca.pem")))
}

const serverConfig = `data_dir = "data"
mode     = "sim"
address  = "127.0.0.1:0"
tls {
  ca   = "ca.pem"
  cert = "server-one.pem"
  key  = "server-one-key.pem"
}
`

var serving = regexp.MustCompile(`serving.*(127\.0\.0\.1:\d+)`)

// startServer returns the URL of a server once it listens. The server ends with the test's context.
func startServer(t *testing.T, server *exec.Cmd) string {
	log, err := server.StderrPipe()
	check(t, err)
	check(t, server.Start())
	t.Cleanup(func() { _ = server.Wait() })
	for lines := bufio.NewScanner(log); lines.Scan(); {
		if m := serving.FindStringSubmatch(lines.Text()); m != nil {
			return "https://" + m[1]
		}
		t.Log(lines.Text())
	}
	t.Fatal("the server has exited")
	return ""
}

// loadPage fetches every file of the page and of the console libraries, and compares it with the checkout.
func loadPage(t *testing.T, url, authority string) {
	const static = "../internal/server/web/static"
	roots := x509.NewCertPool()
	roots.AppendCertsFromPEM([]byte(authority))
	client := &http.Client{Transport: &http.Transport{TLSClientConfig: &tls.Config{RootCAs: roots}}}
	check(t, fs.WalkDir(os.DirFS(static), ".", func(name string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		response, err := client.Get(url + "/" + strings.ReplaceAll(name, "third_party/", "vendor/"))
		if err != nil {
			return err
		}
		defer response.Body.Close()
		body, err := io.ReadAll(response.Body)
		if response.StatusCode != http.StatusOK || string(body) != read(t, filepath.Join(static, name)) {
			t.Errorf("%s: %s with %d bytes, want the file %s", response.Request.URL, response.Status, len(body), name)
		}
		return err
	}))
}

func read(t *testing.T, path string) string {
	t.Helper()
	data, err := os.ReadFile(path)
	check(t, err)
	return string(data)
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
