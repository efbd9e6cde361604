package disk

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/platform"
)

// FindConverter returns the path of qemu-img, or an error that says how to get it.
func FindConverter() (string, error) {
	path, err := exec.LookPath("qemu-img")
	if err != nil {
		return "", fmt.Errorf("%w: converting it takes qemu-img, which the machine that runs the controller lacks: "+
			"install qemu-utils (Debian, Ubuntu), qemu-img (Fedora, RHEL), qemu-tools (SUSE) or qemu (Homebrew)",
			ErrImage)
	}
	return path, nil
}

// qemuName returns the name by which QEMU opens an inspected layer. It states the driver of each level, so that nothing
// is probed, and turns backing files off, in case QEMU should find a parent where the inspection found none.
func (l layer) qemuName() (string, error) {
	path, err := filepath.Abs(l.file.Name())
	if err != nil {
		return "", err
	}
	type node = map[string]any
	file := node{"driver": "file", "filename": path}
	if info, err := l.file.Stat(); err != nil || l.size < info.Size() {
		file = node{"driver": "raw", "offset": l.offset, "size": (l.size + sector - 1) / sector * sector, "file": file}
	}
	disk := node{"driver": l.format, "file": file}
	switch l.format {
	case flatVMDK:
		disk["driver"] = "raw"
	case "vmdk", "qcow2":
		disk["backing"] = nil
	case "vhd": // Left alone, QEMU's versions differ on whether the size or the geometry counts.
		disk["driver"], disk["force_size_calc"] = "vpc", "current_size"
	}
	name, err := json.Marshal(disk)
	return "json:" + string(name), err
}

// toQcow2 converts an inspected layer into a new file in the folder work, and returns its path.
func (s *Store) toQcow2(ctx context.Context, l layer, virtual int64, work string, progress Progress) (string, error) {
	program, err := FindConverter()
	if err != nil {
		return "", err
	}
	name, err := l.qemuName()
	if err != nil {
		return "", err
	}
	out, err := os.CreateTemp(work, "qcow2-")
	if err != nil {
		return "", err
	}
	defer out.Close()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	cmd := exec.CommandContext(ctx, program, "convert", "-q", "-O", "qcow2", "-o", "compat=1.1",
		name, filepath.Base(out.Name()))
	var said bytes.Buffer
	cmd.Dir, cmd.Stderr, cmd.WaitDelay = work, &said, time.Second
	cmd.Env = []string{"SystemRoot=" + os.Getenv("SystemRoot")} // It reads users' files, so it gets no secrets.
	platform.IgnoreInterrupt(cmd)
	ended := make(chan error, 1)
	go func() { ended <- cmd.Run() }()
	var tooMuch error
	for tick := time.Tick(100 * time.Millisecond); ; {
		select {
		case <-tick:
			if tooMuch == nil {
				tooMuch = s.checkOutput(out, progress)
			}
			if tooMuch != nil {
				cancel()
			}
		case err := <-ended:
			if tooMuch == nil {
				tooMuch = s.checkOutput(out, progress)
			}
			if tooMuch != nil {
				return "", tooMuch
			}
			if err != nil {
				return "", fmt.Errorf("it can't be converted (%w): %.1000s", err, l.reword(said.String(), name))
			}
			return out.Name(), errors.Join(checkConverted(out, virtual), out.Sync())
		}
	}
}

// reword returns all that qemu-img has said, whose last line may be the remedy, as one line. In place of the name that
// QEMU was given, it has the file's. A file that novaplan has made or cut out is none that the user could repair.
func (l layer) reword(said, name string) string {
	file := l.file.Name()
	if l.offset > 0 || strings.HasPrefix(filepath.Base(file), unpackedPrefix) {
		file = "UNPACKED-DISK"
	}
	said = strings.NewReplacer(name, file, l.file.Name(), file).Replace(said)
	return strings.NewReplacer(":\n", ": ", "\n", "; ").Replace(strings.TrimSpace(said))
}

// checkOutput reports how much qemu-img has written, and fails if that is too much.
func (s *Store) checkOutput(out *os.File, progress Progress) error {
	info, err := out.Stat()
	if err != nil {
		return err
	}
	progress.report(info.Size(), 0)
	return cmp.Or(s.checkRoom(info.Size()), s.checkFile(info.Size()), s.checkQuota(info.Size()))
}

// checkConverted fails unless a result has the size that the source's header states. Disks on one conversion must fit
// on any other, whichever version of QEMU has made it.
func checkConverted(out *os.File, virtual int64) error {
	id, err := readFileVersion(out)
	if err != nil {
		return err
	}
	got, err := Inspect(out, id.Size, "qcow2")
	if err == nil && got != virtual {
		err = fmt.Errorf("%w: its header says that the disk has %d bytes, and qemu-img made %d",
			ErrFormat, virtual, got)
	}
	return err
}
