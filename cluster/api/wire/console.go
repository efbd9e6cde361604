package wire

// ViewersHeader names, in the answer to a VNC connection, who has that display open already. Most viewers ask to be
// alone, and a VNC server hangs up on all others then.
const ViewersHeader = "Novaplan-Viewers"
