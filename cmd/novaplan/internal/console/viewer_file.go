package console

import (
	"errors"
	"fmt"
	"io/fs"
	"net"
	"os"
	"strings"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// writeViewerFile creates the connection file, as remote-viewer(1) describes it, for a proxy that listens at addr. It
// never replaces a file.
func (p Proxy) writeViewerFile(addr *net.TCPAddr, password string) error {
	file, err := os.OpenFile(p.ViewerFile, os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if errors.Is(err, fs.ErrExist) {
		return fmt.Errorf("-vv %s: it exists already: remove it, or name another file", p.ViewerFile)
	}
	if err != nil {
		return fmt.Errorf("-vv %s: %w", p.ViewerFile, render.WithoutPath(err))
	}
	host := addr.IP.String()
	if addr.IP.IsUnspecified() {
		host = "localhost"
	}
	// These are the escapes of GLib's key files. An instance's key must not be able to add settings.
	title := strings.NewReplacer(`\`, `\\`, "\n", `\n`, "\r", `\r`).Replace(p.Address)
	_, err = fmt.Fprintf(file, "[virt-viewer]\ntype=%s\nhost=%s\nport=%d\npassword=%s\ntitle=%s\n",
		strings.ToLower(p.Protocol.name), host, addr.Port, password, title)
	if err = errors.Join(err, file.Close()); err != nil {
		_ = os.Remove(p.ViewerFile)
		return fmt.Errorf("-vv %s: %w", p.ViewerFile, render.WithoutPath(err))
	}
	return nil
}
