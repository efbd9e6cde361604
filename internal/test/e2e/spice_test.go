//go:build lab

package e2e

import (
	"bufio"
	"bytes"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"github.com/novaplan/novaplan/internal/test/tooltest/tier"
)

// TestSPICE reads a guest's screen with spice-gtk's clients, before and after a live migration, through one proxy.
// It uses SSH, and TestWeb has SPICE over TCP.
func TestSPICE(t *testing.T) {
	tier.Of(t, tier.All)
	t.Parallel()
	f := newCounterFleet(t, 2, strings.Replace(alone, "nic {", "display = \"spice\"\n  nic {", 1))
	tcp := `"qemu+tcp://` + f.subnet() + `.1${each.key}/system"`
	f.edit("hosts.np.hcl", tcp, `"qemu+ssh://root@kvm${each.key}.`+f.lab.Name+"/system\"\n  peer_uri = "+tcp)
	// Only a host that reports the capability can take the guest.
	f.edit("hosts.np.hcl", "vcpus = 1", "vcpus = 1\n  extra_specs = { \"capabilities:spice\" = \"true\" }")
	f.env = []string{"PATH=" + f.lab.SSHPath()}
	f.apply()
	f.ticks(onLocal)

	file := filepath.Join(t.TempDir(), "local.vv")
	proxy := f.begin("console", "-spice", "-vv", file, onLocal)
	proxy.line()
	text, err := os.ReadFile(file)
	where := regexp.MustCompile(`type=(.*)\nhost=(.*)\nport=(.*)\npassword=(.*)\n`).FindStringSubmatch(string(text))
	if where == nil {
		t.Fatalf("the viewer's file is %q: %v\n%s", text, err, proxy.stderr.String())
	}
	uri := where[1] + "://" + where[2] + ":" + where[3]
	stranger := spiceClient(t, "spicy-screenshot", "--uri", uri, "-o", file+".ppm")
	if err := start(stranger); err != nil {
		t.Fatal(err)
	}
	_ = stranger.Wait() // Its exit code is 0 either way.
	if _, err := os.Stat(file + ".ppm"); err == nil {
		t.Error("a viewer without the password got the screen")
	}
	uri += "?password=" + where[4]
	wantPicture(t, uri)

	awaitHangUp := watchSPICE(t, uri)
	f.run("migrate", onLocal).ok()
	if log := awaitHangUp(); strings.Contains(log, "migrate_begin") || strings.Contains(log, "migrate_switch") {
		t.Errorf("the viewer was sent to the destination's loopback address:\n%s", log)
	}
	wantPicture(t, uri)
	proxy.signal(syscall.SIGINT)
	proxy.wait()
	f.settled()
}

// spiceClient returns a command for a program of Debian's spice-client-gtk, which `make install-ci` provides.
func spiceClient(t *testing.T, program string, args ...string) *exec.Cmd {
	cmd := exec.CommandContext(within(t), program, args...)
	cmd.Env = []string{"HOME=" + t.TempDir(), "GST_PLUGIN_SYSTEM_PATH=", "SPICE_DEBUG=1", "G_MESSAGES_DEBUG=all"}
	return cmd
}

// wantPicture takes a screenshot and checks that it isn't blank.
func wantPicture(t *testing.T, uri string) {
	t.Helper()
	file := filepath.Join(t.TempDir(), "screen.ppm")
	client, out := spiceClient(t, "spicy-screenshot", "--uri", uri, "-o", file), new(bytes.Buffer)
	client.Stdout, client.Stderr = out, out
	if err := start(client); err != nil {
		t.Fatal(err)
	}
	runErr := client.Wait()
	ppm, err := os.ReadFile(file)
	parts := bytes.SplitN(ppm, []byte("\n"), 4) // format, size, depth, pixels
	if len(parts) < 4 || len(parts[3]) == 0 {
		t.Fatalf("no screenshot: %v, %v\n%s", runErr, err, out)
	}
	if pixels := parts[3]; bytes.Count(pixels, pixels[:1]) == len(pixels) {
		t.Errorf("the screen of %s pixels is blank", parts[1])
	}
}

// watchSPICE connects a viewer that stays. The result waits until it is disconnected, and returns its log.
func watchSPICE(t *testing.T, uri string) (awaitHangUp func() string) {
	t.Helper()
	viewer := spiceClient(t, "spicy-stats", "--uri", uri)
	pipe, err := viewer.StdoutPipe()
	if err != nil {
		t.Fatal(err)
	}
	viewer.Stderr = viewer.Stdout
	if err := start(viewer); err != nil {
		t.Fatal(err)
	}
	output := bufio.NewReader(pipe)
	for line := ""; !strings.Contains(line, "primary canvas"); {
		if line, err = output.ReadString('\n'); err != nil {
			t.Fatalf("the viewer ended without a picture: %v", viewer.Wait())
		}
	}
	log := make(chan []byte, 1)
	go func() { rest, _ := io.ReadAll(output); log <- rest }()
	return func() string {
		rest := <-log
		if err := viewer.Wait(); err != nil {
			t.Errorf("the viewer: %v\n%s", err, rest)
		}
		return string(rest)
	}
}
