package render

import "github.com/novaplan/novaplan/internal/escape"

// Palette decorates text. The zero value leaves it as it is.
type Palette struct {
	enabled bool
	trusted bool // an escape.Writer lets the colours through
}

// Colours returns a palette with ANSI colours. The writer behind it strips them where they don't belong.
func Colours() Palette { return Palette{enabled: true} }

// TrustedColours is Colours for text that goes through an escape.Writer.
func TrustedColours() Palette { return Palette{enabled: true, trusted: true} }

// These are the escape sequences of the styles.
const (
	reset  = "\x1b[m"
	bold   = "\x1b[1m"
	faint  = "\x1b[2m"
	red    = "\x1b[31m"
	green  = "\x1b[32m"
	yellow = "\x1b[33m"
	cyan   = "\x1b[36m"
)

// paint puts a style around s. Only the style's own sequences are trusted, not those in s.
func (p Palette) paint(style, s string) string {
	switch {
	case !p.enabled || s == "":
		return s
	case p.trusted:
		return escape.Trust(style) + s + escape.Trust(reset)
	}
	return style + s + reset
}

// Good is for successes and creations.
func (p Palette) Good(s string) string { return p.paint(green, s) }

// Bad is for errors and terminations.
func (p Palette) Bad(s string) string { return p.paint(red, s) }

// Warn is for warnings and interruptions.
func (p Palette) Warn(s string) string { return p.paint(yellow, s) }

// Move is for changes that interrupt no guest.
func (p Palette) Move(s string) string { return p.paint(cyan, s) }

// Faint is for secondary information.
func (p Palette) Faint(s string) string { return p.paint(faint, s) }

// Bold is for headings.
func (p Palette) Bold(s string) string { return p.paint(bold, s) }

// Enabled reports whether there are colours.
func (p Palette) Enabled() bool { return p.enabled }
