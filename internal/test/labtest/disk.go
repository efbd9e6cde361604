//go:build linux

package labtest

import (
	"bufio"
	"bytes"
	"fmt"
	"io"
	"os/exec"
	"strconv"
	"syscall"
	"testing"
	"time"
)

// Disk is a small ext4 file system on a loop device. It is mounted in a private mount namespace, so other processes
// don't see it.
type Disk struct {
	Path string // the mount point, for commands started with CommandPrefix

	t        testing.TB
	script   *exec.Cmd
	commands io.WriteCloser
	answers  chan string // closed when the script has exited
}

// diskScript mounts a file system, and freezes and thaws it on command. It also thaws it when its input ends, because a
// process blocked on a frozen disk can't even be killed. The mount and its loop device disappear with the last process
// in the namespace.
const diskScript = `set -eu
truncate -s "$1" "$2"
mkfs.ext4 -q "$2"
mkdir -p "$3"
mount -o loop "$2" "$3"
rm "$2"
trap '' HUP INT PIPE TERM
echo ready
while read -r order; do
  case $order in
    freeze) fsfreeze -f "$3" && echo frozen ;;
    thaw) fsfreeze -u "$3" && echo thawed ;;
  esac
done
fsfreeze -u "$3" 2>/dev/null || true
`

// Disk creates a disk of size MiB. It lasts until the test has ended and no process uses it.
func (l *Lab) Disk(size int) *Disk {
	l.t.Helper()
	dir := l.t.TempDir()
	d := &Disk{Path: dir + "/mnt", t: l.t, answers: make(chan string, 1)}
	d.script = exec.Command("unshare", "-m", "--propagation", "private", "bash", "-c", diskScript,
		"keep", fmt.Sprintf("%dM", size), dir+"/image", d.Path)
	d.script.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // signals that end the test must not reach the script
	var stderr bytes.Buffer
	d.script.Stderr = &stderr
	stdin, err := d.script.StdinPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	d.commands = stdin
	stdout, err := d.script.StdoutPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	if err := d.script.Start(); err != nil {
		l.t.Fatal(err)
	}
	go func() {
		defer close(d.answers)
		for lines := bufio.NewScanner(stdout); lines.Scan(); {
			d.answers <- lines.Text()
		}
	}()
	l.t.Cleanup(func() {
		_ = d.commands.Close()
		for range d.answers { // drain until the script exits
		}
		if err := d.script.Wait(); err != nil {
			l.t.Errorf("disk: %v: %s", err, stderr.String())
		}
	})
	d.expect("ready")
	return d
}

// CommandPrefix returns the arguments to put before a command so that it runs on m and sees the disk. The command keeps
// its process ID, and its working directory is the root.
func (d *Disk) CommandPrefix(m Machine) []string {
	return append(m.CommandPrefix(), "--mount=/proc/"+strconv.Itoa(d.script.Process.Pid)+"/ns/mnt")
}

// Freeze blocks every write to the disk.
func (d *Disk) Freeze() { d.t.Helper(); d.send("freeze", "frozen") }

// Thaw undoes Freeze, and the blocked writes complete.
func (d *Disk) Thaw() { d.t.Helper(); d.send("thaw", "thawed") }

func (d *Disk) send(command, answer string) {
	d.t.Helper()
	if _, err := io.WriteString(d.commands, command+"\n"); err != nil {
		d.t.Fatalf("disk: %s: %v", command, err)
	}
	d.expect(answer)
}

func (d *Disk) expect(answer string) {
	d.t.Helper()
	select {
	case got := <-d.answers:
		if got != answer {
			d.t.Fatalf("disk: %q, want %q", got, answer)
		}
	case <-time.After(time.Minute):
		d.t.Fatalf("disk: no answer, want %q", answer)
	}
}
