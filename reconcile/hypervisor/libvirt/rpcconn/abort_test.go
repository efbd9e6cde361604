package rpcconn

import (
	"bytes"
	"io"
	"net"
	"slices"
	"testing"
	"testing/synctest"
)

// TestAbortStream aborts in the middle of an outgoing packet. The abort must follow that packet and wait for the
// confirmation, which the library must never see.
func TestAbortStream(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		ours, theirs := net.Pipe()
		conn := New(ours)
		conn.EndLogin()
		var library, daemon bytes.Buffer
		go func() { _, _ = io.Copy(&library, conn) }()
		go func() { _, _ = io.Copy(&daemon, theirs) }()
		send := func(w io.Writer, p []byte) {
			t.Helper()
			if _, err := w.Write(p); err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
		}
		opened := wirePacket(procDownload, packetReply, 3, statusOK, "")
		data := wirePacket(procDownload, packetStream, 3, statusContinue, "data")
		send(theirs, opened)
		send(conn, data[:10])
		go func() {
			conn.AbortStream()
			conn.Close()
		}()
		synctest.Wait()
		send(conn, data[10:])
		send(theirs, data)
		send(theirs, wirePacket(procDownload, packetStream, 3, statusOK, ""))

		if conn.Err() == nil {
			t.Error("the abort still waits after its confirmation")
		}
		want := slices.Concat(data, wirePacket(procDownload, packetStream, 3, statusError, ""))
		if !bytes.Equal(daemon.Bytes(), want) {
			t.Errorf("libvirtd got %x, want %x", daemon.Bytes(), want)
		}
		if !bytes.Equal(library.Bytes(), opened) {
			t.Errorf("the library got %x, want only %x", library.Bytes(), opened)
		}
	})
}
