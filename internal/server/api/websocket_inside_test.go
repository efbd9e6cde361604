package api

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
	"unicode/utf8"

	"github.com/coder/websocket"
)

// pipeServer serves one WebSocket in memory, so that tests can use virtual time.
type pipeServer struct {
	*httptest.ResponseRecorder
	run      func(context.Context, io.ReadWriter) error
	hijacked chan net.Conn
}

func (s pipeServer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	server, client := net.Pipe()
	s.hijacked <- client
	return server, bufio.NewReadWriter(bufio.NewReader(server), bufio.NewWriter(server)), nil
}

func (s pipeServer) RoundTrip(r *http.Request) (*http.Response, error) {
	go serveWebSocket(context.Background(), s, r, s.run)
	client := <-s.hijacked
	return &http.Response{StatusCode: s.Code, Header: s.Header(), Body: client}, nil
}

func dialWebSocket(t *testing.T, run func(context.Context, io.ReadWriter) error) *websocket.Conn {
	t.Helper()
	client := &http.Client{Transport: pipeServer{httptest.NewRecorder(), run, make(chan net.Conn)}}
	conn, _, err := websocket.Dial(t.Context(), "ws://pipe.invalid", &websocket.DialOptions{HTTPClient: client})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.CloseNow() })
	return conn
}

func TestOnlyClientsThatAnswerPingsStay(t *testing.T) {
	for _, answers := range []bool{true, false} {
		synctest.Test(t, func(t *testing.T) {
			running := make(chan context.Context)
			conn := dialWebSocket(t, func(ctx context.Context, _ io.ReadWriter) error {
				running <- ctx
				<-ctx.Done()
				return nil
			})
			if answers {
				conn.CloseRead(t.Context())
			}
			ctx := <-running
			time.Sleep(time.Hour + time.Second)
			if stays := ctx.Err() == nil; stays != answers {
				t.Errorf("answers: %v, stays: %v", answers, stays)
			}
		})
	}
}

func TestLongErrorFitsTheCloseFrame(t *testing.T) {
	conn := dialWebSocket(t, func(context.Context, io.ReadWriter) error {
		return errors.New("x" + strings.Repeat("ü", 99))
	})
	_, _, err := conn.Read(t.Context())
	var closed websocket.CloseError
	if !errors.As(err, &closed) || closed.Code != 4500 || !utf8.ValidString(closed.Reason) ||
		!strings.HasSuffix(closed.Reason, "ü…") {
		t.Errorf("closed with %v", err)
	}
}
