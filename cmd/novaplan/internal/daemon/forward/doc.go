// Package forward passes API requests from a follower to the leader, across elections. Begin with Transport.
package forward
