package planner

import (
	"github.com/novaplan/novaplan/planner/placement"
	"github.com/novaplan/novaplan/planner/plan"
)

// Plan describes what would be done, and why. Equal inputs give equal plans, byte for byte. See [plan.Plan].
type Plan = plan.Plan

// Change is one line of a plan: an action on one instance, host, volume or other object. See [plan.Change].
type Change = plan.Change

// Facts repeat for programs what the details of a change say. See [plan.Facts].
type Facts = plan.Facts

// ChangeAction is the verb that a plan prints for a change. See [plan.ChangeAction].
type ChangeAction = plan.ChangeAction

// The actions of changes. Those on hosts, images and settings affect only the record and the image cache. Package
// [plan] describes each.
const (
	ActCreate            = plan.ActCreate
	ActTerminate         = plan.ActTerminate
	ActMigrateLive       = plan.ActMigrateLive
	ActMigrateCold       = plan.ActMigrateCold
	ActEvacuate          = plan.ActEvacuate
	ActRebuildElsewhere  = plan.ActRebuildElsewhere
	ActStart             = plan.ActStart
	ActStop              = plan.ActStop
	ActPause             = plan.ActPause
	ActResume            = plan.ActResume
	ActSuspend           = plan.ActSuspend
	ActRestart           = plan.ActRestart
	ActCheckReady        = plan.ActCheckReady
	ActReboot            = plan.ActReboot
	ActRebuild           = plan.ActRebuild
	ActRescue            = plan.ActRescue
	ActUnrescue          = plan.ActUnrescue
	ActConfirm           = plan.ActConfirm
	ActRevert            = plan.ActRevert
	ActRevertRebuild     = plan.ActRevertRebuild
	ActUpdate            = plan.ActUpdate
	ActRestore           = plan.ActRestore
	ActAdopt             = plan.ActAdopt
	ActForget            = plan.ActForget
	ActMove              = plan.ActMove
	ActContinue          = plan.ActContinue
	ActClaim             = plan.ActClaim
	ActUnclaim           = plan.ActUnclaim
	ActSnapshot          = plan.ActSnapshot
	ActBackup            = plan.ActBackup
	ActPrecache          = plan.ActPrecache
	ActDiscard           = plan.ActDiscard
	ActRestoreBackup     = plan.ActRestoreBackup
	ActVerifyBackup      = plan.ActVerifyBackup
	ActScanBackups       = plan.ActScanBackups
	ActShelve            = plan.ActShelve
	ActPlaceReplica      = plan.ActPlaceReplica
	ActDropReplica       = plan.ActDropReplica
	ActCopyShelvedImages = plan.ActCopyShelvedImages
	ActUpload            = plan.ActUpload
	ActCreateVolume      = plan.ActCreateVolume
	ActDeleteVolume      = plan.ActDeleteVolume
	ActMoveDisks         = plan.ActMoveDisks
	ActGrowVolume        = plan.ActGrowVolume
	ActAttach            = plan.ActAttach
	ActDetach            = plan.ActDetach
)

// AttributeChange is the old and new value of one attribute. See [plan.AttributeChange].
type AttributeChange = plan.AttributeChange

// The explanation of a placement and its parts; see package placement.
type (
	Placement  = placement.Placement
	Rejection  = placement.Rejection
	HostReason = placement.HostReason
	Nearest    = placement.Nearest
	RankedHost = placement.RankedHost
	WeightPart = placement.WeightPart
)

// Unplaced is an instance that cannot be placed, moved or resized as the spec wants. See [plan.Unplaced].
type Unplaced = plan.Unplaced

// Message is an error or warning of a plan. See [plan.Message].
type Message = plan.Message

// Remedy is the advice of a Message in a form that a program can follow. See [plan.Remedy].
type Remedy = plan.Remedy

// RemedyKind says what a Remedy asks for. See [plan.RemedyKind].
type RemedyKind = plan.RemedyKind

// These are the kinds of remedies.
const (
	RemedyTakeover  = plan.RemedyTakeover
	RemedyExtend    = plan.RemedyExtend
	RemedyGrowFirst = plan.RemedyGrowFirst
	RemedyUndelete  = plan.RemedyUndelete
	RemedyFresh     = plan.RemedyFresh
)

// Summary holds the totals of a plan. See [plan.Summary].
type Summary = plan.Summary

// Options shape one plan. They are part of what is approved. See [plan.Options].
type Options = plan.Options

// Ask is a one-off command for an instance, such as a reboot. It is not part of the spec, and leaves a trace only in
// the history. See [plan.Ask].
type Ask = plan.Ask

// AskAction is the kind of a one-off command. See [plan.AskAction].
type AskAction = plan.AskAction

// The one-off commands. Package [plan] describes each.
const (
	AskReboot   = plan.AskReboot
	AskMigrate  = plan.AskMigrate
	AskRebuild  = plan.AskRebuild
	AskUndelete = plan.AskUndelete
	AskConfirm  = plan.AskConfirm
	AskRevert   = plan.AskRevert
	AskSnapshot = plan.AskSnapshot
	AskDiscard  = plan.AskDiscard

	AskBackup        = plan.AskBackup
	AskRestore       = plan.AskRestore
	AskVerifyBackup  = plan.AskVerifyBackup
	AskDiscardBackup = plan.AskDiscardBackup
	AskScanBackups   = plan.AskScanBackups
	ScannedFolder    = plan.ScannedFolder
)

// AskActions lists all one-off commands.
var AskActions = plan.AskActions

// Reason codes state why a change is made. A code is for programs and never changes its meaning; the message that comes
// with it is for people. Package [plan] describes each.
const (
	ReasonNew            = plan.ReasonNew
	ReasonReturned       = plan.ReasonReturned
	ReasonLostFleet      = plan.ReasonLostFleet
	ReasonSuccessor      = plan.ReasonSuccessor
	ReasonRemoved        = plan.ReasonRemoved
	ReasonAdopted        = plan.ReasonAdopted
	ReasonForgotten      = plan.ReasonForgotten
	ReasonDestroy        = plan.ReasonDestroy
	ReasonMoved          = plan.ReasonMoved
	ReasonResize         = plan.ReasonResize
	ReasonStateChanged   = plan.ReasonStateChanged
	ReasonHostDrain      = plan.ReasonHostDrain
	ReasonHostFenced     = plan.ReasonHostFenced
	ReasonPoolChanged    = plan.ReasonPoolChanged
	ReasonZoneChanged    = plan.ReasonZoneChanged
	ReasonPinChanged     = plan.ReasonPinChanged
	ReasonGroupPolicy    = plan.ReasonGroupPolicy
	ReasonHint           = plan.ReasonHint
	ReasonGroupMove      = plan.ReasonGroupMove
	ReasonHop            = plan.ReasonHop
	ReasonFoundStopped   = plan.ReasonFoundStopped
	ReasonFoundCrashed   = plan.ReasonFoundCrashed
	ReasonFoundPaused    = plan.ReasonFoundPaused
	ReasonFoundIOError   = plan.ReasonFoundIOError
	ReasonFoundSaved     = plan.ReasonFoundSaved
	ReasonFoundRunning   = plan.ReasonFoundRunning
	ReasonFoundMissing   = plan.ReasonFoundMissing
	ReasonFoundNoFile    = plan.ReasonFoundNoFile
	ReasonFoundChanged   = plan.ReasonFoundChanged
	ReasonFoundUnclaimed = plan.ReasonFoundUnclaimed
	ReasonSettings       = plan.ReasonSettings
	ReasonBlockAdded     = plan.ReasonBlockAdded
	ReasonBlockEdited    = plan.ReasonBlockEdited
	ReasonBlockRemoved   = plan.ReasonBlockRemoved
	ReasonUnclaimedHost  = plan.ReasonUnclaimedHost
	ReasonHostRemoved    = plan.ReasonHostRemoved
	ReasonApproved       = plan.ReasonApproved
	ReasonFirstUse       = plan.ReasonFirstUse
	ReasonSnapshot       = plan.ReasonSnapshot
	ReasonBackup         = plan.ReasonBackup
	ReasonWindow         = plan.ReasonWindow
	ReasonVolume         = plan.ReasonVolume
	ReasonRequested      = plan.ReasonRequested
	ReasonImageChanged   = plan.ReasonImageChanged
	ReasonUserData       = plan.ReasonUserData
	ReasonNotReady       = plan.ReasonNotReady
	ReasonSecurity       = plan.ReasonSecurity
	ReasonHardware       = plan.ReasonHardware
	ReasonNetwork        = plan.ReasonNetwork
	ReasonReplica        = plan.ReasonReplica
	ReasonNoReplica      = plan.ReasonNoReplica
	ReasonPrecache       = plan.ReasonPrecache
)

// Message codes state why something is not done. They appear in Unplaced.Reason, Plan.Errors and Plan.Warnings. Package
// [plan] describes each.
const (
	CodeNoValidHost       = plan.CodeNoValidHost
	CodeDrainRefused      = plan.CodeDrainRefused
	CodeDrainPartial      = plan.CodeDrainPartial
	CodePinned            = plan.CodePinned
	CodeNotAdopted        = plan.CodeNotAdopted
	CodeAdopted           = plan.CodeAdopted
	CodeCircular          = plan.CodeCircular
	CodeSplitBrain        = plan.CodeSplitBrain
	CodeHardware          = plan.CodeHardware
	CodeSaved             = plan.CodeSaved
	CodeRescued           = plan.CodeRescued
	CodeUnconfirmed       = plan.CodeUnconfirmed
	CodeDetour            = plan.CodeDetour
	CodeNoReplicaHost     = plan.CodeNoReplicaHost
	CodeLongComparison    = plan.CodeLongComparison
	CodeStaysDown         = plan.CodeStaysDown
	CodeNoFailover        = plan.CodeNoFailover
	CodeFullCopy          = plan.CodeFullCopy
	CodeHostHoldsReplicas = plan.CodeHostHoldsReplicas
	CodeSoleCopy          = plan.CodeSoleCopy
	CodeReverted          = plan.CodeReverted
	CodeHalted            = plan.CodeHalted
	CodeUnchecked         = plan.CodeUnchecked
	CodeSuperseded        = plan.CodeSuperseded
	CodeNoOrder           = plan.CodeNoOrder
	CodeUnsupported       = plan.CodeUnsupported
	CodeTransition        = plan.CodeTransition
	CodeLocked            = plan.CodeLocked
	CodePreventDestroy    = plan.CodePreventDestroy
	CodeMovedTwice        = plan.CodeMovedTwice
	CodeLikelyRename      = plan.CodeLikelyRename
	CodeBesideRefused     = plan.CodeBesideRefused
	CodeListShifted       = plan.CodeListShifted
	CodeHostHoldsGuests   = plan.CodeHostHoldsGuests
	CodeHostUnreachable   = plan.CodeHostUnreachable
	CodeHostUnseen        = plan.CodeHostUnseen
	CodeHostVerdict       = plan.CodeHostVerdict
	CodeHostForeign       = plan.CodeHostForeign
	CodeHostTwin          = plan.CodeHostTwin
	CodeHostReplaced      = plan.CodeHostReplaced
	CodeHostRenamed       = plan.CodeHostRenamed
	CodeHostHoldsTrash    = plan.CodeHostHoldsTrash
	CodeFenced            = plan.CodeFenced
	CodeFenceDevice       = plan.CodeFenceDevice
	CodeFencedRuns        = plan.CodeFencedRuns
	CodeFrozen            = plan.CodeFrozen
	CodeElsewhere         = plan.CodeElsewhere
	CodeTwice             = plan.CodeTwice
	CodeBehind            = plan.CodeBehind
	CodeUnknownDomain     = plan.CodeUnknownDomain
	CodeHostUnread        = plan.CodeHostUnread
	CodeUnread            = plan.CodeUnread
	CodeOtherCluster      = plan.CodeOtherCluster
	CodeNameTaken         = plan.CodeNameTaken
	CodeStaleCopy         = plan.CodeStaleCopy
	CodeNoAddress         = plan.CodeNoAddress
	CodeAddressTaken      = plan.CodeAddressTaken
	CodeFlavorTooSmall    = plan.CodeFlavorTooSmall
	CodeGroupImpossible   = plan.CodeGroupImpossible
	CodeGroupTogether     = plan.CodeGroupTogether
	CodeIOError           = plan.CodeIOError
	CodeMigrating         = plan.CodeMigrating
	CodeHeld              = plan.CodeHeld
	CodeOtherDisks        = plan.CodeOtherDisks
	CodeReturned          = plan.CodeReturned
	CodeClone             = plan.CodeClone
	CodeStaysOff          = plan.CodeStaysOff
	CodeBackingUp         = plan.CodeBackingUp
	CodeBackupFails       = plan.CodeBackupFails
	CodeRestoreAtRisk     = plan.CodeRestoreAtRisk
	CodeMissing           = plan.CodeMissing
	CodeDiskSize          = plan.CodeDiskSize
	CodeFileGone          = plan.CodeFileGone
	CodeSmallerDisk       = plan.CodeSmallerDisk
	CodeFirstBoot         = plan.CodeFirstBoot
	CodePoolShared        = plan.CodePoolShared
	CodeStackConflict     = plan.CodeStackConflict
	CodeBorrowed          = plan.CodeBorrowed
	CodeOverruled         = plan.CodeOverruled
	CodeQuota             = plan.CodeQuota
	CodeSharedChanged     = plan.CodeSharedChanged
	CodeOtherStack        = plan.CodeOtherStack
	CodeEmptyFleet        = plan.CodeEmptyFleet
	CodeNotRestored       = plan.CodeNotRestored
	CodeNotInTrash        = plan.CodeNotInTrash
	CodeNotInSpec         = plan.CodeNotInSpec
	CodeNoImage           = plan.CodeNoImage
	CodeInSpec            = plan.CodeInSpec
	CodeHoldsSnapshots    = plan.CodeHoldsSnapshots
	CodeVolume            = plan.CodeVolume
	CodeImageNewer        = plan.CodeImageNewer
	CodeImageSource       = plan.CodeImageSource
	CodeImageUnknown      = plan.CodeImageUnknown
	CodeDisplay           = plan.CodeDisplay
	CodeProperties        = plan.CodeProperties
	CodeForeignGuests     = plan.CodeForeignGuests
	CodeNetworkMissing    = plan.CodeNetworkMissing
	CodeOutsideCIDR       = plan.CodeOutsideCIDR
	CodePausedRuns        = plan.CodePausedRuns
	CodeWhichNIC          = plan.CodeWhichNIC
	CodeFilter            = plan.CodeFilter
	CodeExposed           = plan.CodeExposed
	CodeUnenforced        = plan.CodeUnenforced
	CodeMTU               = plan.CodeMTU
	CodeMacvtap           = plan.CodeMacvtap
	CodeWindows           = plan.CodeWindows
	CodeNextStart         = plan.CodeNextStart
	CodeNoAutostart       = plan.CodeNoAutostart
	CodePoolIdle          = plan.CodePoolIdle
	CodePoolFull          = plan.CodePoolFull
	CodePoolCrowded       = plan.CodePoolCrowded
	CodePoolUsers         = plan.CodePoolUsers
	CodeUnapplied         = plan.CodeUnapplied
	CodeNoInstance        = plan.CodeNoInstance
	CodeScheduler         = plan.CodeScheduler
	CodeCheck             = plan.CodeCheck
)

// LeftOut is a host that a plan couldn't read.
type LeftOut = plan.LeftOut

// FreshAll stands in Options.Fresh for every instance and volume.
const FreshAll = plan.FreshAll

// RestoreAll says from which backups the guests and volumes of a lost fleet come back.
type RestoreAll = plan.RestoreAll
