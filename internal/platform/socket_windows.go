package platform

import (
	"bytes"
	"context"
	"crypto/rand"
	"errors"
	"fmt"
	"net"
	"os"

	"github.com/Microsoft/go-winio"
	"golang.org/x/sys/windows"
)

// On Windows a local socket is a named pipe, and the file at its path holds the end of the pipe's name. Unlike a unix
// socket that works at any depth, and in folders that are synchronized or shared.
const pipePrefix = `\\.\pipe\novaplan-`

const pipeBuffer = 64 << 10

// ListenLocal listens at a path of any length for processes of this user.
func ListenLocal(path string) (net.Listener, error) {
	user, err := currentUser()
	if err != nil {
		return nil, err
	}
	name := rand.Text()
	pipe, err := winio.ListenPipe(pipePrefix+name, &winio.PipeConfig{
		SecurityDescriptor: fmt.Sprintf("O:%[1]sD:P(A;;GA;;;%[1]s)", user),
		InputBufferSize:    pipeBuffer, OutputBufferSize: pipeBuffer,
	})
	if err != nil {
		return nil, err
	}
	// winio reserves the name with a pipe instance that it never serves. Windows connects no client to that, but Wine
	// does, and the client would hang. Use the instance up first.
	if first, err := openExisting(pipePrefix+name, readWrite); err == nil {
		_ = first.Close()
	}
	if err := os.WriteFile(path, []byte(name), 0o600); err != nil {
		return nil, errors.Join(err, pipe.Close())
	}
	return &listener{Listener: pipe, cleanUp: func() { _ = os.Remove(path) }}, nil
}

// DialLocal connects to ListenLocal. Without a listener, the error is fs.ErrNotExist.
func DialLocal(ctx context.Context, path string) (net.Conn, error) {
	conn, err := dialPipe(ctx, path)
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "pipe", Err: err}
	}
	return conn, nil
}

func dialPipe(ctx context.Context, path string) (net.Conn, error) {
	name, err := os.ReadFile(path)
	if err != nil {
		return nil, err
	}
	if bytes.ContainsAny(name, `\/.`) {
		return nil, fmt.Errorf("%s is no socket of novaplan", path)
	}
	conn, err := winio.DialPipeContext(ctx, pipePrefix+string(name))
	if err != nil {
		return nil, err
	}
	// Any user can take over the pipe name of a killed process.
	server, err := pipePeer(conn, windows.GetNamedPipeServerProcessId)
	if err != nil || !server.Trusted {
		return nil, errors.Join(fmt.Errorf("%s is served by another user", path), err, conn.Close())
	}
	return conn, nil
}

// PeerOf asks the kernel who connected.
func PeerOf(conn net.Conn) (Peer, error) { return pipePeer(conn, windows.GetNamedPipeClientProcessId) }

func pipePeer(conn net.Conn, processOf func(windows.Handle, *uint32) error) (Peer, error) {
	pipe, ok := conn.(interface{ Fd() uintptr })
	if !ok {
		return Peer{}, ErrNotLocal
	}
	var pid uint32
	if err := processOf(windows.Handle(pipe.Fd()), &pid); err != nil {
		return Peer{}, err
	}
	theirs, err := userOf(pid)
	if err != nil {
		return Peer{}, err
	}
	ours, err := currentUser()
	if err != nil {
		return Peer{}, err
	}
	return Peer{User: theirs.String(), PID: int(pid), Trusted: theirs.Equals(ours)}, nil
}

func userOf(pid uint32) (*windows.SID, error) {
	process, err := windows.OpenProcess(windows.PROCESS_QUERY_LIMITED_INFORMATION, false, pid)
	if err != nil {
		return nil, err
	}
	defer windows.CloseHandle(process)
	var token windows.Token
	if err := windows.OpenProcessToken(process, windows.TOKEN_QUERY, &token); err != nil {
		return nil, err
	}
	defer token.Close()
	user, err := token.GetTokenUser()
	if err != nil {
		return nil, err
	}
	return user.User.Sid, nil
}
