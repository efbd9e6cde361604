package render

import (
	"image/color"
	"strings"

	"charm.land/lipgloss/v2"

	"github.com/novaplan/novaplan/internal/escape"
)

// Palette decorates text. The zero value leaves it as it is.
type Palette struct {
	enabled bool
	trusted bool // an escape.Writer lets the colours through
}

// Colours returns a palette with ANSI colours. The writer behind it strips them where they don't belong.
func Colours() Palette { return Palette{enabled: true} }

// TrustedColours is Colours for text that goes through an escape.Writer.
func TrustedColours() Palette { return Palette{enabled: true, trusted: true} }

// styled puts a style around s. Only the style's own sequences are trusted, not those in s.
func (p Palette) styled(style lipgloss.Style, s string) string {
	around := style.Render("|")
	if p.trusted {
		around = escape.Trust(around)
	}
	return strings.Replace(around, "|", s, 1)
}

func (p Palette) paint(c color.Color, s string) string {
	if !p.enabled || s == "" {
		return s
	}
	return p.styled(lipgloss.NewStyle().Foreground(c), s)
}

// Good is for successes and creations.
func (p Palette) Good(s string) string { return p.paint(lipgloss.Green, s) }

// Bad is for errors and terminations.
func (p Palette) Bad(s string) string { return p.paint(lipgloss.Red, s) }

// Warn is for warnings and interruptions.
func (p Palette) Warn(s string) string { return p.paint(lipgloss.Yellow, s) }

// Move is for changes that interrupt no guest.
func (p Palette) Move(s string) string { return p.paint(lipgloss.Cyan, s) }

// Faint is for secondary information.
func (p Palette) Faint(s string) string {
	if !p.enabled || s == "" {
		return s
	}
	return p.styled(lipgloss.NewStyle().Faint(true), s)
}

// Bold is for headings.
func (p Palette) Bold(s string) string {
	if !p.enabled || s == "" {
		return s
	}
	return p.styled(lipgloss.NewStyle().Bold(true), s)
}

// Enabled reports whether there are colours.
func (p Palette) Enabled() bool { return p.enabled }
