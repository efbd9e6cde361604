// Package housekeeping has no code of its own. Its subpackages are chores that remove from the hosts what the record no
// longer needs:
//
//   - imagecache deletes cached images that nothing uses.
//   - sweep removes stale definitions of domains.
//   - trash deletes the files that the record has given up, once they have expired.
package housekeeping
