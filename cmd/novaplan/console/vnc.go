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

// Dialer connects to a guest's display. It also returns the names of other users who have it open.
type Dialer func(context.Context) (stream io.ReadWriteCloser, others string, err error)

// ServeVNC listens on a local port and proxies each connection to an instance's VNC server, until ctx ends.
func ServeVNC(ctx context.Context, c *cli.Context, address, listen string, open Dialer) error {
	others, err := probeDisplay(ctx, open)
	if err != nil { // Fail before the user starts a viewer.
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
			return nil // Ctrl-C is the normal way to stop.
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

// probeDisplay connects once and checks for a VNC greeting. Any other reply is returned as the error.
func probeDisplay(ctx context.Context, open Dialer) (others string, err error) {
	stream, others, err := open(ctx)
	if err != nil {
		return "", err
	}
	defer stream.Close()
	defer context.AfterFunc(ctx, func() { stream.Close() })()
	const greeting = "RFB 003.008\n"
	reply := make([]byte, len(greeting))
	n, err := io.ReadFull(stream, reply)
	if strings.HasPrefix(string(reply), "RFB ") {
		return others, nil
	}
	rest, _ := io.ReadAll(io.LimitReader(stream, 4096))
	text := strings.TrimPrefix(strings.TrimSpace(string(reply[:n])+string(rest)), "novaplan: ")
	if text == "" {
		return "", fmt.Errorf("the display says nothing: %w", err)
	}
	return "", errors.New(render.Printable(text))
}

// proxyViewer copies data between one viewer and the display.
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
	<-done // Either end may disconnect.
	return nil
}
