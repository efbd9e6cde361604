package notify

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/novaplan/novaplan/internal/attention"
	"github.com/novaplan/novaplan/internal/escape"
	"github.com/novaplan/novaplan/internal/phrase"
)

// Kind is what a notice is about.
type Kind = attention.Kind

const (
	noLeader   = attention.NoLeader
	fencing    = attention.Fencing
	evacuation = attention.Evacuation

	// These are only events.
	backupFailed    Kind = "backup_failed"
	backupDeleted   Kind = "backup_deleted"
	operationFailed Kind = "operation_failed"
	guestRestarted  Kind = "guest_restarted"
	hostRebooted    Kind = "host_rebooted"

	// These pass every filter.
	gap       Kind = "gap"
	test      Kind = "test"
	heartbeat Kind = "heartbeat"
)

// Kinds returns the kinds that a receiver can choose from, the gravest first.
func Kinds() []Kind {
	all := attention.Kinds()
	return slices.Insert(all, slices.Index(all, attention.PoolFilling),
		hostRebooted, backupDeleted, backupFailed, operationFailed, guestRestarted)
}

// The values of Notice.Status.
const (
	happened = "event"
	firing   = "firing"
	resolved = "resolved"
)

// Notice is an event, or the beginning or end of a condition.
type Notice struct {
	Kind    Kind      `json:"kind"`
	Status  string    `json:"status"`
	Subject string    `json:"subject"`
	Text    string    `json:"text"`
	At      time.Time `json:"at"`
	Event   uint64    `json:"event,omitempty"` // its number in the history
	Stage   string    `json:"stage,omitempty"` // of fencing

	Severity string `json:"severity,omitempty"` // of an event, or of a condition that begins

	isOwed bool // it begins or ends an urgent condition, and is never omitted
}

// isUrgent reports whether a notice waits for urgentPause at most.
func (n Notice) isUrgent() bool {
	return n.isOwed || n.Kind == noLeader || n.Kind == fencing || n.Kind == evacuation
}

// The ranks of notices, in the order of a message.
const (
	rankUrgent = iota
	rankOrdinary
	rankResolved
)

func (n Notice) rank() int {
	switch {
	case n.Status == resolved:
		return rankResolved
	case n.isUrgent():
		return rankUrgent
	}
	return rankOrdinary
}

func (n Notice) line() string {
	if n.Status == resolved {
		return "Resolved: " + n.Subject + ": " + n.Text
	}
	return n.Subject + ": " + n.Text
}

// Message is what a receiver gets at one time.
type Message struct {
	ID        string       `json:"id"` // the same whenever the same notices are sent again
	Timestamp time.Time    `json:"timestamp"`
	Fleet     string       `json:"fleet"`
	Member    string       `json:"member"`
	URL       string       `json:"url,omitempty"`
	Notices   []Notice     `json:"notices"`
	Omitted   map[Kind]int `json:"omitted,omitempty"` // counts the older notices that aren't listed

	cost           budget // what it has taken of its draft's room
	precedesUrgent bool   // an urgent notice didn't fit, and waits for this message
}

func (m *Message) hasUrgent() bool {
	return m.precedesUrgent || slices.ContainsFunc(m.Notices, Notice.isUrgent)
}

func (m *Message) hasOrdinary() bool {
	return slices.ContainsFunc(m.Notices, func(n Notice) bool { return !n.isUrgent() && n.Kind != heartbeat })
}

// Limits on a message.
const (
	maxOfKind     = 20
	maxOfFencing  = 200
	maxNoticeText = 2000 // bytes, as the next two
	maxTitle      = 150
	maxChatText   = 12_000
)

// add lists a notice, in place of the oldest one of its kind if there are many. That limit spares those that are
// owed.
func (m *Message) add(n Notice) {
	n.Subject, n.At = shorten(n.Subject, maxNoticeText), n.At.UTC()
	n.Text = shorten(n.Text, maxNoticeText)
	if n.isOwed {
		m.Notices = append(m.Notices, n)
		return
	}
	oldest, count := 0, 0
	for i, old := range slices.Backward(m.Notices) {
		if old.Kind == n.Kind && !old.isOwed {
			if old.Event == n.Event && old.line() == n.line() {
				return
			}
			oldest, count = i, count+1
		}
	}
	if count == maxOfFencing || count == maxOfKind && n.Kind != fencing {
		if m.Omitted == nil {
			m.Omitted = map[Kind]int{}
		}
		m.Omitted[n.Kind]++
		m.Notices = slices.Delete(m.Notices, oldest, oldest+1)
	}
	m.Notices = append(m.Notices, n)
}

// seal orders the notices, and derives the ID from them and from what tells this occasion from others.
func (m *Message) seal(occasion ...any) {
	kinds := append(Kinds(), gap)
	slices.SortStableFunc(m.Notices, func(a, b Notice) int {
		return cmp.Or(a.rank()-b.rank(), slices.Index(kinds, a.Kind)-slices.Index(kinds, b.Kind))
	})
	sum := sha256.New()
	fmt.Fprintln(sum, occasion...)
	for _, n := range m.Notices {
		fmt.Fprintln(sum, n.Kind, n.Status, n.Subject, n.Event)
	}
	m.ID = fmt.Sprintf("msg_%x", sum.Sum(nil)[:16])
}

// shorten returns text as one line of about most bytes or fewer.
func shorten(text string, most int) string {
	return phrase.Truncate(escape.Line(text), most)
}

// title names the newest notice of the gravest kind. Good news hides no bad news.
func (m *Message) title() string {
	first, more := m.Notices[0], len(m.Notices)-1
	for _, n := range m.Notices {
		if n.Status != resolved && n.Kind == first.Kind && n.rank() == first.rank() {
			first = n
		}
	}
	for _, n := range m.Omitted {
		more += n
	}
	title := shorten(fmt.Sprintf("[novaplan %s] %s", m.Fleet, first.line()), maxTitle)
	if more > 0 {
		title += fmt.Sprintf(" (and %d more)", more)
	}
	return title
}

// text lists the notices in about most bytes, and counts the rest by kind.
func (m *Message) text(most int) string {
	var b strings.Builder
	fmt.Fprintf(&b, "novaplan, fleet %s:\n", m.Fleet)
	cut, ended := map[Kind]int{}, map[Kind]int{}
	for i, line := range m.chooseLines(most - b.Len()) {
		if n := m.Notices[i]; line == "" && n.Status == resolved {
			ended[n.Kind]++
		} else if line == "" {
			cut[n.Kind]++
		}
		b.WriteString(line)
	}
	var counts []string
	for _, kind := range append(Kinds(), gap) {
		if n := cut[kind] + m.Omitted[kind]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d more of kind %s", n, kind))
		}
		if n := ended[kind]; n > 0 {
			counts = append(counts, fmt.Sprintf("%d resolved of kind %s", n, kind))
		}
	}
	if len(counts) > 0 {
		fmt.Fprintf(&b, "%s; see novaplan events and novaplan status\n", strings.Join(counts, ", "))
	}
	return strings.TrimSpace(b.String() + m.URL)
}

// chooseLines returns the line of each notice, or "" for those beyond about room bytes. Within a rank the kinds take
// turns, so that 500 guests that are down don't hide one that is frozen.
func (m *Message) chooseLines(room int) []string {
	order, turns, counts := make([]int, len(m.Notices)), make([]int, len(m.Notices)), map[[2]any]int{}
	for i, n := range m.Notices {
		group := [2]any{n.Kind, n.rank()}
		order[i], turns[i] = i, counts[group]
		counts[group]++
	}
	slices.SortStableFunc(order, func(a, b int) int {
		return cmp.Or(m.Notices[a].rank()-m.Notices[b].rank(), turns[a]-turns[b])
	})
	lines := make([]string, len(m.Notices))
	for _, i := range order {
		if n := m.Notices[i]; room > 0 {
			lines[i] = n.At.Format("Jan 2 15:04:05 MST") + " " + n.line() + "\n"
			room -= len(lines[i])
		}
	}
	return lines
}

// chatMarkup keeps names and errors, which tenants can choose, from calling a whole channel or disguising a link.
var chatMarkup = strings.NewReplacer("<", "&lt;", "](", "]\u200b(", "@", "@\u200b")

// encode returns the message as a line of JSON.
func (m *Message) encode() []byte {
	data, _ := json.Marshal(struct { // Strings, numbers and the record's times always encode.
		Type  string `json:"type"`
		Title string `json:"title"`
		Text  string `json:"text"`
		*Message
	}{"novaplan.notification", m.title(), chatMarkup.Replace(m.text(maxChatText)), m})
	return append(data, '\n')
}
