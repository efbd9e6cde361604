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

// Disk is a small file system of its own (ext4 on a loop device), in a mount namespace of its own: the machine sees
// nothing of it.
type Disk struct {
	Path string // where it is mounted, for those who are Within

	t       testing.TB
	keeper  *exec.Cmd
	orders  io.WriteCloser
	answers chan string // closed when the keeper has ended
}

// keep mounts a file system, and freezes and thaws it as it is told. It thaws it when nobody is left to tell it:
// what waits for a frozen disk can't even be killed. The mount goes with the last process that sees it, and with the
// mount the loop device.
const keep = `set -eu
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

// Disk makes a disk of so many MiB that lasts until the test ends, and somewhat longer where something still uses it.
func (l *Lab) Disk(size int) *Disk {
	l.t.Helper()
	dir := l.t.TempDir()
	d := &Disk{Path: dir + "/mnt", t: l.t, answers: make(chan string, 1)}
	d.keeper = exec.Command("unshare", "-m", "--propagation", "private", "bash", "-c", keep,
		"keep", fmt.Sprintf("%dM", size), dir+"/image", d.Path)
	d.keeper.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // who ends the test doesn't end it
	var complaints bytes.Buffer
	d.keeper.Stderr = &complaints
	orders, err := d.keeper.StdinPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	d.orders = orders
	said, err := d.keeper.StdoutPipe()
	if err != nil {
		l.t.Fatal(err)
	}
	if err := d.keeper.Start(); err != nil {
		l.t.Fatal(err)
	}
	go func() {
		defer close(d.answers)
		for lines := bufio.NewScanner(said); lines.Scan(); {
			d.answers <- lines.Text()
		}
	}()
	l.t.Cleanup(func() {
		_ = d.orders.Close()
		for range d.answers { // to its end
		}
		if err := d.keeper.Wait(); err != nil {
			l.t.Errorf("disk: %v: %s", err, complaints.String())
		}
	})
	d.expect("ready")
	return d
}

// Within is what a command line begins with to see the disk, and to run on a machine. The process keeps its id; its
// working folder is the root.
func (d *Disk) Within(m Machine) []string {
	return append(m.Within(), "--mount=/proc/"+strconv.Itoa(d.keeper.Process.Pid)+"/ns/mnt")
}

// Freeze makes every write hang, and whoever writes with it.
func (d *Disk) Freeze() { d.t.Helper(); d.tell("freeze", "frozen") }

// Thaw undoes Freeze: what hung is done.
func (d *Disk) Thaw() { d.t.Helper(); d.tell("thaw", "thawed") }

func (d *Disk) tell(order, answer string) {
	d.t.Helper()
	if _, err := io.WriteString(d.orders, order+"\n"); err != nil {
		d.t.Fatalf("disk: %s: %v", order, err)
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
