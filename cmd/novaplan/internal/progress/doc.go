// Package progress shows operations while they run, as lines, progress bars or JSON. Begin with Reporter and NewText.
package progress
