package notify

import (
	"encoding/json"
	"maps"
	"mime"
	"net/http"
	"slices"
	"strings"
)

// DefaultFormat is novaplan's own JSON.
const DefaultFormat = "json"

// A format is the request that one kind of receiver wants.
type format struct {
	limit  int                 // of the text, in bytes; a receiver that counts characters takes at least as many
	escape func(string) string // makes the receiver show the text as it is; nil if it knows no markup
	// body returns a string, which is sent as plain text, or what is sent as JSON. It may add headers.
	body func(m *Message, text string, header http.Header) any
}

type object = map[string]any

var formats = map[string]format{
	"slack": {4000, replacing("&", "&amp;", "<", "&lt;", ">", "&gt;", "@", "@"+gap0),
		func(_ *Message, text string, _ http.Header) any {
			return object{"text": text, "mrkdwn": false, "unfurl_links": false, "unfurl_media": false}
		}},
	"mattermost":  {16_000, escapeMarkdown, onlyText},
	"rocket_chat": {5000, asCode, onlyText},
	"google_chat": {4096, asCode, onlyText},
	"discord": {2000, escapeMarkdown, func(_ *Message, text string, _ http.Header) any {
		const suppressEmbeds = 4
		return object{"content": text, "allowed_mentions": object{"parse": []string{}}, "flags": suppressEmbeds}
	}},
	// Teams takes 28 KB, and a card needs much more than its text.
	"teams": {4000, replacing("<", "<"+gap0, "{", "{"+gap0), teamsCard},
	"telegram": {4096, replacing("@", "@"+gap0), func(_ *Message, text string, _ http.Header) any {
		return object{"text": text, "link_preview_options": object{"is_disabled": true}}
	}},
	"ntfy": {4000, nil, func(m *Message, text string, header http.Header) any { // It makes a file of a longer one.
		header.Set("Title", mime.BEncoding.Encode("utf-8", m.headerTitle()))
		if m.isGrave() {
			header.Set("Priority", "high")
		}
		if m.URL != "" {
			header.Set("Click", m.URL)
		}
		return text
	}},
	"gotify": {maxChatText, nil, func(m *Message, text string, _ http.Header) any {
		priority := 5
		if m.isGrave() {
			priority = 8
		}
		return object{"title": m.title(), "message": text, "priority": priority}
	}},
	"text": {maxChatText, nil, func(_ *Message, text string, _ http.Header) any { return text }},
}

// Formats returns the values of Webhook.Format.
func Formats() []string { return append([]string{DefaultFormat}, slices.Sorted(maps.Keys(formats))...) }

func onlyText(_ *Message, text string, _ http.Header) any { return object{"text": text} }

// gap0 is a space without width. It breaks up mentions and tags, and isn't seen.
const gap0 = "\u200b"

func replacing(pairs ...string) func(string) string { return strings.NewReplacer(pairs...).Replace }

// escapeMarkdown leaves out what counts only at the start of a line, where novaplan's own words stand.
var escapeMarkdown = replacing(`\`, `\\`, "*", `\*`, "_", `\_`, "~", `\~`, "`", "\\`", "[", `\[`, "]", `\]`, "|", `\|`,
	"<", "<"+gap0, "@", "@"+gap0, "&", "&"+gap0, "$", "$"+gap0)

var defuseCode = replacing("`", "'", "<", "<"+gap0, "@", "@"+gap0)

// asCode is for receivers whose markup can't be escaped.
func asCode(text string) string { return "```\n" + defuseCode(text) + "\n```" }

// teamsCard returns an Adaptive Card. A TextRun, unlike a TextBlock, takes no Markdown.
func teamsCard(_ *Message, text string, _ http.Header) any {
	var lines []object
	for line := range strings.SplitSeq(text, "\n") {
		lines = append(lines, object{
			"type": "RichTextBlock", "spacing": "Small", "inlines": []object{{"type": "TextRun", "text": line}},
		})
	}
	return object{"type": "message", "attachments": []object{{
		"contentType": "application/vnd.microsoft.card.adaptive",
		"content": object{
			"$schema": "http://adaptivecards.io/schemas/adaptive-card.json", "type": "AdaptiveCard", "version": "1.2",
			"body": lines, "msteams": object{"width": "Full"},
		},
	}}}
}

// encode returns the body of a request, and adds its headers.
func (f format) encode(m *Message, header http.Header) []byte {
	body := f.body(m, f.fit(m), header)
	if text, ok := body.(string); ok {
		header.Set("Content-Type", "text/plain; charset=utf-8")
		return []byte(text)
	}
	var data strings.Builder
	encoder := json.NewEncoder(&data)
	encoder.SetEscapeHTML(false) // It would multiply the size.
	_ = encoder.Encode(body)     // It has only strings, numbers and bools.
	return []byte(data.String())
}

// fit returns as many of the gravest notices as the receiver takes, and counts the rest.
func (f format) fit(m *Message) string {
	escape, short, link := f.escape, *m, ""
	if escape == nil {
		escape = func(text string) string { return text }
	}
	if m.URL != "" && len(m.URL) < f.limit/4 {
		link = "\n" + m.URL
	}
	short.URL, short.Notices = "", slices.Clone(m.Notices)
	for i := range short.Notices {
		n := &short.Notices[i]
		n.Subject, n.Text = shorten(n.Subject, f.limit/10), shorten(n.Text, f.limit/4)
	}
	for most := f.limit; most > len(m.Fleet)+len("novaplan, fleet :\n"); most = most * 7 / 8 {
		if text := escape(short.text(most)) + link; len(text) <= f.limit {
			return text
		}
	}
	return escape(m.title()) + link
}

// isGrave reports whether a message should make a phone ring.
func (m *Message) isGrave() bool {
	return slices.ContainsFunc(m.Notices, func(n Notice) bool { return n.rank() == rankUrgent })
}

// headerTitle returns the title without anything that a reader would decode as an encoded word.
func (m *Message) headerTitle() string { return strings.ReplaceAll(m.title(), "=?", "= ?") }
