// Package edits compares a proposal with the spec that it replaces, for edits that need no operation but affect
// existing guests: of [Networks], [Pools], [Images] and the [Stack]. It adds lines and messages to the draft, never
// jobs. [Blocks] completes the finished plan with every edit that no phase has shown.
package edits
