package console

import (
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"strings"
	"sync"
	"time"

	"github.com/novaplan/novaplan/cmd/novaplan/internal/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/internal/render"
)

// Dialer connects to a guest's display. It also returns the names of other users who have it open.
type Dialer func(context.Context) (stream io.ReadWriteCloser, others string, err error)

// Proxy leads viewers on this machine to an instance's display.
type Proxy struct {
	Address    string // of the instance
	Protocol   Protocol
	Dial       Dialer
	Listen     string // the TCP address for viewers
	ViewerFile string // the path of a .vv file that exists while the proxy runs; "" for none
}

// passwordLength is the most that VNC allows.
const passwordLength = 8

// loginTimeout leaves a person the time to type the password.
const loginTimeout = 5 * time.Minute

var errWrongPassword = errors.New("a viewer has given a wrong password")

// Serve listens on a local port until ctx ends, and proxies each connection to the display. Every user of this machine
// reaches that port, so viewers must give a password that is made for this run.
func (p Proxy) Serve(ctx context.Context, c *cli.Context) error {
	others, err := p.probe(ctx)
	if err != nil { // Fail before the user starts a viewer.
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", p.Listen)
	if err != nil {
		return fmt.Errorf("-listen %s: %w", p.Listen, render.WithoutPath(err))
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	defer listener.Close()
	addr, password := listener.Addr().(*net.TCPAddr), strings.ToLower(rand.Text()[:passwordLength])
	if p.ViewerFile != "" {
		if err := p.writeViewerFile(addr, password); err != nil {
			return err
		}
		defer os.Remove(p.ViewerFile)
	}
	p.announce(c, addr, password, others)
	var viewers sync.WaitGroup
	defer viewers.Wait()
	for {
		viewer, err := listener.Accept()
		if ctx.Err() != nil {
			return nil // Ctrl-C is the normal way to stop.
		}
		if err != nil {
			return fmt.Errorf("console: %w", err)
		}
		viewers.Go(func() {
			if err := p.proxyViewer(ctx, viewer, password); err != nil {
				c.PrintError(err)
			}
		})
	}
}

// announce prints the address and the password for viewers, and advice.
func (p Proxy) announce(c *cli.Context, addr *net.TCPAddr, password, others string) {
	fmt.Fprintln(c.Out, p.Protocol.scheme+addr.String())
	c.Notef("A %s viewer that connects there sees the display of %s. Ctrl-C ends it.", p.Protocol.name, p.Address)
	c.Notef("Its password: %s", password)
	if p.ViewerFile != "" {
		c.Notef("Open %s with remote-viewer.", p.ViewerFile)
	}
	if others != "" {
		c.Notef("%s has it open too. %s", others, p.Protocol.sharing)
	}
	if !addr.IP.IsLoopback() {
		c.Warnf("-listen %s: the screen and the keys that you type cross the network unencrypted", p.Listen)
	}
}

// probe connects once and checks that the protocol's server answers. Any other reply is returned as the error.
func (p Proxy) probe(ctx context.Context) (others string, err error) {
	stream, others, err := p.Dial(ctx)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	if hello := p.Protocol.hello; hello != "" { // A server that reports an error doesn't read, so don't wait for it.
		go func() { _, _ = io.WriteString(stream, hello) }()
	}
	reply := make([]byte, len(p.Protocol.magic))
	n, err := io.ReadFull(stream, reply)
	if string(reply) == p.Protocol.magic {
		return others, nil
	}
	rest, _ := io.ReadAll(io.LimitReader(stream, 4096))
	text := strings.TrimPrefix(strings.TrimSpace(string(reply[:n])+string(rest)), "novaplan: ")
	if text == "" {
		return "", fmt.Errorf("the display doesn't respond: %w", err)
	}
	return "", errors.New(render.Printable(text))
}

// proxyViewer copies data between one viewer and the display, once the viewer has logged in.
func (p Proxy) proxyViewer(ctx context.Context, viewer net.Conn, password string) error {
	defer viewer.Close()
	stream, _, err := p.Dial(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { viewer.Close(); stream.Close() })()
	tooLate := time.AfterFunc(loginTimeout, func() { viewer.Close(); stream.Close() })
	err = p.Protocol.logIn(viewer, stream, password)
	if !tooLate.Stop() || ctx.Err() != nil || errors.Is(err, io.EOF) { // Viewers hang up to ask for the password.
		return nil
	} else if err != nil {
		return err
	}
	done := make(chan struct{}, 2)
	go func() { _, _ = io.Copy(stream, viewer); done <- struct{}{} }()
	go func() { _, _ = io.Copy(viewer, stream); done <- struct{}{} }()
	<-done // Either end may disconnect.
	return nil
}
