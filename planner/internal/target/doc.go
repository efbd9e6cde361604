// Package target derives the spec that is approved when only a part of the files is to be applied: [Select] for -target
// and -exclude, [Destroy] for a destroy, and [Rebuild] for the rebuild command.
package target
