// Package images compares images by content ([Diff]) and plans their transfer to hosts, ahead of use ([Precache]) or on
// first use ([ShowUploads]).
package images
