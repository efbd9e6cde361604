package console

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"

	"github.com/novaplan/novaplan/cmd/novaplan/cli"
	"github.com/novaplan/novaplan/cmd/novaplan/render"
)

// Dialer connects to a display, and says who else has it open.
type Dialer func(context.Context) (stream io.ReadWriteCloser, others string, err error)

// ServeVNC leads whoever connects to a port of this machine to an instance's VNC server, until ctx ends.
func ServeVNC(ctx context.Context, c *cli.Context, address, listen string, open Dialer) error {
	others, err := probeDisplay(ctx, open)
	if err != nil { // told before anybody starts a viewer
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return fmt.Errorf("-listen %s: %w", listen, render.WithoutPath(err))
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	defer listener.Close()
	fmt.Fprintln(c.Out, listener.Addr())
	c.Notef("A VNC viewer that connects there sees the display of %s. Ctrl-C ends it.", address)
	if others != "" {
		c.Notef("%s has it open too. Connect as a shared viewer (vncviewer -Shared), or the display hangs up on them.",
			others)
	}
	var viewers sync.WaitGroup
	defer viewers.Wait()
	for {
		viewer, err := listener.Accept()
		if ctx.Err() != nil {
			return nil // that is how it ends
		}
		if err != nil {
			return fmt.Errorf("console: %w", err)
		}
		viewers.Go(func() {
			if err := proxyViewer(ctx, c, viewer, open); err != nil {
				c.PrintError(err)
			}
		})
	}
}

// probeDisplay connects once and reads what a VNC server says first. Anything else is why there is none.
func probeDisplay(ctx context.Context, open Dialer) (others string, err error) {
	stream, others, err := open(ctx)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	const greeting = "RFB 003.008\n"
	said := make([]byte, len(greeting))
	n, err := io.ReadFull(stream, said)
	if strings.HasPrefix(string(said), "RFB ") {
		return others, nil
	}
	rest, _ := io.ReadAll(io.LimitReader(stream, 4096))
	text := strings.TrimPrefix(strings.TrimSpace(string(said[:n])+string(rest)), "novaplan: ")
	if text == "" {
		return "", fmt.Errorf("the display says nothing: %w", err)
	}
	return "", errors.New(render.Printable(text))
}

// proxyViewer leads one viewer to the display.
func proxyViewer(ctx context.Context, c *cli.Context, viewer net.Conn, open Dialer) error {
	defer viewer.Close()
	stream, _, err := open(ctx)
	if err != nil {
		return err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { viewer.Close(); stream.Close() })()
	done := make(chan struct{}, 2)
	go func() { _, _ = io.Copy(stream, viewer); done <- struct{}{} }()
	go func() { _, _ = io.Copy(viewer, stream); done <- struct{}{} }()
	<-done // either end may hang up
	return nil
}
