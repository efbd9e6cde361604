package auditlog

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/novaplan/novaplan/cluster/api/wire"
	"github.com/novaplan/novaplan/cluster/state"
)

// withEvents returns st after one entry for each message. An empty one stands for an event that has left the history.
func withEvents(st state.State, messages ...string) state.State {
	for _, message := range messages {
		st.Index, st.LastEvent = st.Index+1, st.LastEvent+1
		if message != "" {
			st.History = st.History.With(fmt.Sprintf("%020d", st.LastEvent),
				&state.Event{Seq: st.LastEvent, Index: st.Index, Message: message, Tenant: "shop"})
		}
	}
	return st
}

// follow starts a follower of st, and stops it a second later.
func follow(t *testing.T, dir string, sink Sink, st state.State) {
	synctest.Test(t, func(t *testing.T) {
		ctx, stop := context.WithTimeout(t.Context(), time.Second)
		defer stop()
		f := Follower{Record: func() state.State { return st }, Sink: sink, CursorFile: filepath.Join(dir, "cursor"),
			Log: slog.New(slog.DiscardHandler)}
		f.Run(ctx)
	})
}

func TestEachEventReachesTheFile(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "audit")
	if err := os.WriteFile(path, []byte(`{"message":"cut off"}`), 0o600); err != nil {
		t.Fatal(err)
	}
	archived := withEvents(state.State{}, "a\nb")
	follow(t, dir, File(path), archived)
	st := withEvents(archived, "c", "", "", "d")
	follow(t, dir, File(filepath.Join(dir, "no", "folder")), st)
	follow(t, dir, File(path), st)
	follow(t, dir, File(path), archived) // as while a member replays its log
	archived.Index = st.Index
	follow(t, dir, File(path), withEvents(archived, "restored"))

	text, _ := os.ReadFile(path)
	var got []string
	for line := range bytes.Lines(text) {
		var e wire.HistoryEvent
		if err := json.Unmarshal(line, &e); err != nil {
			t.Fatalf("%s: %v", line, err)
		}
		got = append(got, e.Message)
	}
	want := []string{"cut off", "a\nb", "c", "events 3 to 4 left the history before they were written", "d", "restored"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q", got)
	}
}

func TestEachEventIsOneMessageOfSyslog(t *testing.T) {
	socket := filepath.Join(t.TempDir(), "log")
	daemon, err := net.ListenPacket("unixgram", socket)
	if err != nil {
		t.Fatal(err)
	}
	defer daemon.Close()
	st := withEvents(state.State{}, strings.Repeat("a", 1<<20), "b")
	if err := Syslog(socket)(linesAfter(st, 0)); err != nil {
		t.Fatal(err)
	}
	for _, message := range []string{`a+\.{3}`, "b"} {
		packet := make([]byte, 2*maxMessage)
		n, _, err := daemon.ReadFrom(packet)
		want := regexp.MustCompile(`^<86>.{15} novaplan-audit: \{.*"message":"` + message + `","stack":"shop"\}\n$`)
		if err != nil || !want.Match(packet[:n]) {
			t.Errorf("%q, %v", packet[:n], err)
		}
	}
}
