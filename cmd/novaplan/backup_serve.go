package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"sync"

	"github.com/spf13/cobra"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/connect"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/diskfile"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/nbdserve"
	"github.com/novaplan/novaplan/internal/phrase"
	"github.com/novaplan/novaplan/internal/platform"
	"github.com/novaplan/novaplan/reconcile/disk"
	"github.com/novaplan/novaplan/spec"
)

func newBackupServe(c *cli.Context) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "serve ADDRESS|ID",
		Short: "Serve a disk of a backup read-only over NBD, to take files out of it",
		Long: `Serve offers one disk of a backup on a socket that only you and root can open, and prints its URI. It
fetches only the blocks that are read, from any place, and runs until you press Ctrl-C. For a guest or a
volume it takes the newest undamaged backup. Open the disk with guestfish, qemu-img or qemu-nbd.`,
		Example: `  novaplan backup serve db -socket db.sock &
  guestfish --ro --format=raw -a 'nbd://?socket=db.sock' -i copy-out /etc/fstab .
  qemu-img info 'nbd+unix:///?socket=db.sock'`,
		Args: cli.OneArg("a guest, a volume or the ID of a backup"),
	}
	d := &downloadCommand{backupCommand: backupCommand{c: c, cmd: cmd}}
	addSimulationFlag(cmd.Flags(), &d.flags.Simulate)
	cmd.Flags().StringVar(&d.backup, "backup", wire.LatestBackup, "serve the backup with this `ID`")
	cmd.Flags().StringVar(&d.disk, "disk", "", "serve this `DISK`, such as data1 or volume.data, instead of the root disk")
	socket := cmd.Flags().String("socket", "", "listen at this `PATH`, instead of in a temporary folder")
	cmd.RunE = func(cmd *cobra.Command, args []string) error { return d.serve(cmd.Context(), args[0], *socket) }
	return cmd
}

func (d *downloadCommand) serve(ctx context.Context, source, socket string) error {
	address, err := d.resolve(ctx, source)
	if err != nil {
		return err
	}
	ctx, stop := cli.WithHangup(ctx)
	defer stop()
	dir, err := os.MkdirTemp("", "novaplan-")
	if err != nil {
		return err
	}
	defer os.RemoveAll(dir)
	session, err := d.open(ctx, address)
	if err != nil {
		return err
	}
	defer session.Close()
	served := &servedDisk{c: d.c}
	about, err := served.openRanges(ctx, session, wire.DownloadRequest{
		Address: session.Qualify(string(address)), Disk: d.disk, By: cli.UserAtHost(),
	})
	if e, ok := errors.AsType[*wire.Error](err); ok && e.Code == wire.CodeConflict {
		d.c.Notef("An earlier release has made this backup, so all of its disk is first downloaded into %s.", dir)
		var file *os.File
		if file, about, err = d.receiveInto(ctx, address, filepath.Join(dir, "disk")); err == nil {
			defer file.Close()
			served.content = file
		}
	}
	if err != nil {
		return err
	}
	socket, err = filepath.Abs(cmp.Or(socket, filepath.Join(dir, "nbd.sock")))
	if err != nil {
		return err
	}
	listener, err := platform.ListenLocal(socket)
	if err != nil {
		return fmt.Errorf("can't serve at %s: %w; give -socket a short, new name in a folder that exists", socket, err)
	}
	d.c.Notef("Serving %s of %s, %s as of %s, until you press Ctrl-C.", about.Name, address.Label(),
		phrase.Bytes(about.Bytes), phrase.Time(about.At))
	fmt.Fprintln(d.c.Out, "nbd+unix:///?socket="+strings.ReplaceAll(url.PathEscape(socket), "%2F", "/"))
	err = served.serveAll(ctx, listener, about.Bytes)
	d.c.Notef("%s of the disk were fetched.", phrase.Bytes(served.fetched))
	return err
}

// receiveInto downloads a disk into a new raw file, and opens that.
func (d *downloadCommand) receiveInto(
	ctx context.Context, address spec.Address, path string,
) (*os.File, *wire.DownloadedDisk, error) {
	file, err := diskfile.Create(path, diskfile.Raw, "")
	if err != nil {
		return nil, nil, err
	}
	defer file.Discard()
	about, err := d.receive(ctx, address, file)
	if err == nil {
		err = file.Replace()
	}
	if err != nil {
		return nil, nil, err
	}
	opened, err := os.Open(path)
	return opened, about, err
}

// servedDisk lets the clients of a disk read it in turn.
type servedDisk struct {
	c       *cli.Context
	mu      sync.Mutex
	content io.ReaderAt
	fetched int64
}

// openRanges takes the content from the controller, a block at a time.
func (s *servedDisk) openRanges(
	ctx context.Context, session *connect.Session, req wire.DownloadRequest,
) (about *wire.DownloadedDisk, err error) {
	get := func(offset, length int64, w io.Writer) error {
		req.Offset, req.Length = offset, length
		return session.Download(ctx, req, func(p wire.DiskPiece, data []byte) error {
			about, s.fetched = cmp.Or(about, p.Disk), s.fetched+int64(len(data))
			_, err := w.Write(data)
			return err
		})
	}
	if err := get(0, 1, io.Discard); err != nil {
		return nil, err
	}
	s.fetched = 0
	s.content = new(disk.BlockCache).OpenRanges(about.Bytes, get)
	return about, nil
}

// ReadAt says why a read fails, because its client learns only that it has.
func (s *servedDisk) ReadAt(p []byte, offset int64) (int, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n, err := s.content.ReadAt(p, offset)
	if n < len(p) && !errors.Is(err, context.Canceled) {
		s.c.Warnf("the %d bytes at %d can't be read: %v", len(p), offset, err)
	}
	return n, err
}

// serveAll serves the processes of this user and of root, until ctx ends.
func (s *servedDisk) serveAll(ctx context.Context, listener net.Listener, size int64) error {
	var clients sync.WaitGroup
	defer clients.Wait()
	serving, cancel := context.WithCancel(ctx)
	defer cancel()
	defer listener.Close()
	context.AfterFunc(serving, func() { _ = listener.Close() })
	for {
		conn, err := listener.Accept()
		if err != nil {
			if ctx.Err() != nil {
				return nil
			}
			return err
		}
		clients.Go(func() {
			defer conn.Close()
			defer context.AfterFunc(serving, func() { _ = conn.Close() })()
			if peer, err := platform.PeerOf(conn); err == nil && peer.Trusted {
				_ = nbdserve.Serve(conn, s, size) // The client reports a broken connection.
			}
		})
	}
}
