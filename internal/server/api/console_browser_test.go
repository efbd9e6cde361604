package api_test

import (
	"encoding/json"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"

	"github.com/coder/websocket"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
	"github.com/novaplan/novaplan/spec"
)

// consoleFixture reaches, through a follower, vm[0] with SPICE and vm[1] without.
type consoleFixture struct{ *members }

func newConsoleFixture(t *testing.T) consoleFixture {
	m, s := newMembers(t), fleet(2, "")
	s.Instances[0].Display = spec.DisplaySPICE
	m.apply(m.as(state.Operator), m.encoded(s), "first")
	return consoleFixture{m}
}

func (f consoleFixture) dial(role state.Role, query string) *websocket.Conn {
	f.t.Helper()
	conn, _, err := websocket.Dial(f.t.Context(), f.follower.URL+"/v1/console/socket?address=instance."+query,
		&websocket.DialOptions{HTTPHeader: http.Header{"Authorization": {"Bearer " + f.tokens[role]}}})
	if err != nil {
		f.t.Fatal(err)
	}
	f.t.Cleanup(func() { _ = conn.CloseNow() })
	return conn
}

// echoes fails the test unless input comes back, as it does from all simulated consoles. It returns all output.
func (f consoleFixture) echoes(conn *websocket.Conn) (output string) {
	f.t.Helper()
	err := conn.Write(f.t.Context(), websocket.MessageBinary, []byte("hello"))
	for err == nil && !strings.HasSuffix(output, "hello") {
		var message []byte
		_, message, err = conn.Read(f.t.Context())
		output += string(message)
	}
	if err != nil {
		f.t.Fatalf("after %q: %v", output, err)
	}
	return output
}

func (f consoleFixture) awaitClose(conn *websocket.Conn) (closed websocket.CloseError) {
	f.t.Helper()
	_, message, err := conn.Read(f.t.Context())
	for err == nil && len(message) == 0 {
		_, message, err = conn.Read(f.t.Context())
	}
	if !errors.As(err, &closed) {
		f.t.Fatalf("no close frame: %q, %v", message, err)
	}
	return closed
}

func (f consoleFixture) get(path string) []byte {
	f.t.Helper()
	req, _ := http.NewRequestWithContext(f.t.Context(), http.MethodGet, f.follower.URL+path, nil)
	req.Header.Set("Authorization", "Bearer "+f.tokens[state.Operator])
	resp, err := f.follower.Client().Do(req)
	if err != nil {
		f.t.Fatal(err)
	}
	defer resp.Body.Close()
	body, _ := io.ReadAll(resp.Body)
	return body
}

func (f consoleFixture) list(query string) []wire.ConsoleStatus {
	f.t.Helper()
	var list wire.Consoles
	body := f.get("/v1/console?address=instance." + query)
	if err := json.Unmarshal(body, &list); err != nil || !strings.HasPrefix(list.Host, "kvm") {
		f.t.Fatalf("%s: %v", body, err)
	}
	return list.Consoles
}

func TestSerialSocketHasOneUser(t *testing.T) {
	f := newConsoleFixture(t)
	first := f.dial(state.Operator, "vm[0]&viewer=a&back=100")
	if got := f.echoes(first); !strings.HasPrefix(got, "simulated guest") {
		t.Errorf("no scroll-back: %q", got)
	}
	if got := f.awaitClose(f.dial(state.Admin, "vm[0]&viewer=a")); got.Code != 4409 ||
		!strings.Contains(got.Reason, "the operator") {
		t.Errorf("a second user: %v", got)
	}
	again := f.dial(state.Operator, "vm[0]&viewer=a")
	f.echoes(again)
	f.awaitClose(first)
	f.echoes(f.dial(state.Admin, "vm[0]&force=true"))
	f.awaitClose(again)
	if got := f.list("vm[0]&viewer=a")[0]; got.Connected || len(got.Viewers) != 1 {
		t.Errorf("after the takeover: %+v", got)
	}
}

func TestSPICEChannelsAreOneVisit(t *testing.T) {
	f := newConsoleFixture(t)
	for range 3 {
		f.echoes(f.dial(state.Operator, "vm[0]&kind=spice&viewer=a"))
	}
	if got := f.awaitClose(f.dial(state.Operator, "vm[0]&kind=spice&viewer=b")); got.Code != 4409 {
		t.Errorf("a second window: %v", got)
	}
	for range 3 {
		channel, others, err := f.at(state.Admin, f.follower.URL).SPICE(t.Context(), "instance.vm[0]")
		if err != nil || !strings.Contains(others, "the operator") {
			t.Fatalf("the command line is told of %q: %v", others, err)
		}
		defer channel.Close()
	}
	if got := strings.Count(f.log.String(), `msg="console opened`); got != 2 {
		t.Errorf("%d notes, want one for the browser and one for the command line", got)
	}
}

func TestVNCSocketIsSharedUntilRevocation(t *testing.T) {
	f := newConsoleFixture(t)
	admin, operator := f.dial(state.Admin, "vm[1]&kind=vnc"), f.dial(state.Operator, "vm[1]&kind=vnc&viewer=a")
	f.echoes(admin)
	f.echoes(operator)
	if got := f.list("vm[1]&viewer=a"); len(got) != 2 || !got[1].Connected || len(got[1].Viewers) != 1 {
		t.Errorf("consoles: %+v", got)
	}
	for id, token := range f.rec.State().Tokens.All() {
		if token.Role == state.Operator {
			f.propose(state.Command{RevokeToken: &state.RevokeToken{ID: id}})
		}
	}
	f.awaitClose(operator)
	f.echoes(admin)
}

func TestConsoleSocketExplainsFailures(t *testing.T) {
	f := newConsoleFixture(t)
	closed := f.awaitClose(f.dial(state.Operator, "vm[1]&kind=spice&viewer=a"))
	whole := f.list("vm[1]&kind=spice&viewer=a")[0].Error
	if !strings.Contains(closed.Reason, "without SPICE") || !strings.HasSuffix(whole, "reboot 'instance.vm[1]'`") {
		t.Errorf("closed with %v; in full: %q", closed, whole)
	}
	refusals := map[string]string{"vm[0]": "reverse proxy", "gone": "runs nowhere", "vm[0]&kind=rdp": "vnc"}
	for query, want := range refusals {
		if got := f.get("/v1/console/socket?address=instance." + query); !strings.Contains(string(got), want) {
			t.Errorf("%s: %s", query, got)
		}
	}
}
