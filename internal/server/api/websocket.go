package api

import (
	"context"
	"io"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/coder/websocket"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/internal/loop"
	"github.com/novaplan/novaplan/internal/server/api/problem"
)

const (
	pingEvery = 20 * time.Second // reverse proxies commonly close a connection after a minute of silence
	pongWait  = time.Minute      // after this, a client that has vanished no longer holds its console
	maxReason = 123              // bytes in a close frame, by RFC 6455
	errorBase = 4000             // a close code is this plus the error's HTTP status
)

// serveWebSocket accepts a WebSocket and calls run, whose context ends when the client is gone or ctx ends. Each Write
// is one message. The close frame carries run's error, or the cause of ctx.
//
// The caller must have checked the request's origin. It can't be done here, because a forwarded request has lost its
// Host.
func serveWebSocket(
	ctx context.Context, w http.ResponseWriter, r *http.Request, run func(context.Context, io.ReadWriter) error,
) {
	if !strings.EqualFold(r.Header.Get("Upgrade"), "websocket") {
		problem.Write(w, &wire.Error{
			Code: wire.CodeInvalid, Message: "this route is a WebSocket, and the request doesn't ask for one",
			Detail: []string{"A reverse proxy must use HTTP/1.1 and pass on the headers Upgrade and Connection."},
		}, w.Header().Get("X-Request-Id"))
		return
	}
	conn, err := websocket.Accept(w, r, &websocket.AcceptOptions{
		Subprotocols: []string{"binary"}, InsecureSkipVerify: true,
	})
	if err != nil {
		return // Accept has responded
	}
	conn.SetReadLimit(-1) // messages are streamed, never held in memory

	ctx, end := context.WithCancelCause(ctx)
	input, feed := io.Pipe()
	var tasks sync.WaitGroup
	defer tasks.Wait()
	tasks.Go(func() { receiveMessages(conn, feed); end(io.EOF) })
	tasks.Go(func() { pingClient(ctx, conn); end(io.EOF) })
	tasks.Go(func() {
		<-ctx.Done()
		feed.Close()
		_ = conn.Close(closeFrame(context.Cause(ctx))) // bounded in time, and ends a blocked Write
	})
	defer end(io.EOF)
	if err := run(ctx, socketStream{input, conn}); err != nil {
		end(err)
	}
}

// socketStream is the server's end of the byte stream. Its calls have no context, because the library would react to a
// cancellation by dropping the connection without a close frame.
type socketStream struct {
	io.Reader
	conn *websocket.Conn
}

// Write sends one message.
func (s socketStream) Write(p []byte) (int, error) {
	if err := s.conn.Write(context.Background(), websocket.MessageBinary, p); err != nil {
		return 0, err
	}
	return len(p), nil
}

// receiveMessages copies the client's messages to w until either is closed.
func receiveMessages(conn *websocket.Conn, w io.Writer) {
	buffer := make([]byte, 4<<10)
	for {
		_, message, err := conn.Reader(context.Background())
		if err != nil {
			return
		}
		if _, err := io.CopyBuffer(w, message, buffer); err != nil {
			return
		}
	}
}

// pingClient pings the client until it fails to answer or ctx ends.
func pingClient(ctx context.Context, conn *websocket.Conn) {
	for {
		if loop.Sleep(ctx, pingEvery) != nil {
			return
		}
		limited, cancel := context.WithTimeout(ctx, pongWait)
		err := conn.Ping(limited)
		cancel()
		if err != nil {
			return
		}
	}
}

// closeFrame returns the close code and reason for an error. io.EOF is the normal end.
func closeFrame(err error) (websocket.StatusCode, string) {
	if err == io.EOF {
		return websocket.StatusNormalClosure, ""
	}
	reason := problem.AsError(err).Message
	if len(reason) > maxReason {
		reason = reason[:maxReason-len("…")] + "…"
	}
	return websocket.StatusCode(errorBase + problem.From(err, "").Status), strings.ToValidUTF8(reason, "")
}
