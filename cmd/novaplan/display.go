package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
)

// opener connects to a display, and says who else has it open.
type opener func(context.Context) (stream io.ReadWriteCloser, others string, err error)

// display leads whoever connects to a port of this machine to an instance's VNC server, until ctx ends.
func (c *cli) display(ctx context.Context, address, listen string, open opener) error {
	others, err := greeted(ctx, open)
	if err != nil { // told before anybody starts a viewer
		return err
	}
	listener, err := new(net.ListenConfig).Listen(ctx, "tcp", listen)
	if err != nil {
		return fmt.Errorf("-listen %s: %w", listen, errorOf(err))
	}
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	defer listener.Close()
	fmt.Fprintln(c.Out, listener.Addr())
	c.note("A VNC viewer that connects there sees the display of %s. Ctrl-C ends it.", address)
	if others != "" {
		c.note("%s has it open too. Connect as a shared viewer (vncviewer -Shared), or the display hangs up on them.",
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
			if err := c.show(ctx, viewer, open); err != nil {
				c.fail(err)
			}
		})
	}
}

// greeted connects once and reads what a VNC server says first. Anything else is why there is none.
func greeted(ctx context.Context, open opener) (others string, err error) {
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
	return "", errors.New(printable(text))
}

// show leads one viewer to the display.
func (c *cli) show(ctx context.Context, viewer net.Conn, open opener) error {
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
