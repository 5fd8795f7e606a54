/* SPDX-License-Identifier: Apache-2.0 */
#include <config.h>

#include "units/systemd_option.h"

#include <limits.h>
#include <string.h>

#include "base/cleanup.h"
#include "base/str.h"
#include "units/text.h"

/* "systemd --dump-configuration-items" of the versions 252, 257 and 262. */
static const char unit_names[] =
    "After AllowIsolate AssertACPower AssertArchitecture AssertCPUFeature AssertCPUPressure AssertCPUs "
    "AssertCapability AssertControlGroupController AssertCredential AssertDirectoryNotEmpty "
    "AssertEnvironment AssertFileIsExecutable AssertFileNotEmpty AssertFirstBoot AssertFraction "
    "AssertGroup AssertHost AssertIOPressure AssertKernelCommandLine AssertKernelModuleLoaded "
    "AssertKernelVersion AssertMachineTag AssertMemory AssertMemoryPressure AssertNeedsUpdate "
    "AssertOSRelease AssertPathExists AssertPathExistsGlob AssertPathIsDirectory AssertPathIsEncrypted "
    "AssertPathIsMountPoint AssertPathIsReadWrite AssertPathIsSocket AssertPathIsSymbolicLink "
    "AssertSecurity AssertUser AssertVersion AssertVirtualization Before BindTo BindsTo CollectMode "
    "ConditionACPower ConditionArchitecture ConditionCPUFeature ConditionCPUPressure ConditionCPUs "
    "ConditionCapability ConditionControlGroupController ConditionCredential ConditionDirectoryNotEmpty "
    "ConditionEnvironment ConditionFileIsExecutable ConditionFileNotEmpty ConditionFirmware "
    "ConditionFirstBoot ConditionFraction ConditionGroup ConditionHost ConditionIOPressure "
    "ConditionKernelCommandLine ConditionKernelModuleLoaded ConditionKernelVersion ConditionMachineTag "
    "ConditionMemory ConditionMemoryPressure ConditionNeedsUpdate ConditionOSRelease ConditionPathExists "
    "ConditionPathExistsGlob ConditionPathIsDirectory ConditionPathIsEncrypted ConditionPathIsMountPoint "
    "ConditionPathIsReadWrite ConditionPathIsSocket ConditionPathIsSymbolicLink ConditionSecurity "
    "ConditionUser ConditionVersion ConditionVirtualization Conflicts DefaultDependencies Description "
    "Documentation FailureAction FailureActionExitStatus IgnoreOnIsolate JobRunningTimeoutSec "
    "JobTimeoutAction JobTimeoutRebootArgument JobTimeoutSec JoinsNamespaceOf OnFailure OnFailureIsolate "
    "OnFailureJobMode OnSuccess OnSuccessJobMode PartOf PropagateReloadFrom PropagateReloadTo "
    "PropagatesReloadTo PropagatesStopTo RebootArgument RefuseManualStart RefuseManualStop "
    "ReloadPropagatedFrom Requires RequiresMountsFor RequiresOverridable Requisite RequisiteOverridable "
    "SourcePath StartLimitAction StartLimitBurst StartLimitInterval StartLimitIntervalSec "
    "StopPropagatedFrom StopWhenUnneeded SuccessAction SuccessActionExitStatus SurviveFinalKillSignal "
    "Upholds Wants WantsMountsFor";
static const char service_names[] =
    "BusName ExecCondition ExecReload ExecReloadPost ExecStart ExecStartPost ExecStartPre ExecStop "
    "ExecStopPost ExitType FileDescriptorStoreMax FileDescriptorStorePreserve GuessMainPID LUOSession "
    "NonBlocking NotifyAccess OOMPolicy OpenFile PIDFile PermissionsStartOnly RefreshOnReload ReloadSignal "
    "RemainAfterExit Restart RestartForceExitStatus RestartMaxDelaySec RestartMode "
    "RestartPreventExitStatus RestartRandomizedDelaySec RestartSec RestartSteps RootDirectoryStartOnly "
    "RuntimeMaxSec RuntimeRandomizedExtraSec Sockets SuccessExitStatus TimeoutAbortSec TimeoutSec "
    "TimeoutStartFailureMode TimeoutStartSec TimeoutStopFailureMode TimeoutStopSec Type "
    "USBFunctionDescriptors USBFunctionStrings WatchdogSec";
/* systemd.exec(5) and systemd.kill(5). */
static const char process_names[] =
    "AmbientCapabilities AppArmorProfile BPFDelegateAttachments BPFDelegateCommands BPFDelegateMaps "
    "BPFDelegatePrograms BindLogSockets BindPaths BindReadOnlyPaths CPUAffinity CPUSchedulingPolicy "
    "CPUSchedulingPriority CPUSchedulingResetOnFork CacheDirectory CacheDirectoryAccounting "
    "CacheDirectoryMode CacheDirectoryQuota CapabilityBoundingSet ConfigurationDirectory "
    "ConfigurationDirectoryMode CoredumpFilter DelegateNamespaces DynamicUser Environment EnvironmentFile "
    "ExecPaths ExecSearchPath ExtensionDirectories ExtensionImagePolicy ExtensionImages FinalKillSignal "
    "Group IOSchedulingClass IOSchedulingPriority IPCNamespacePath IgnoreSIGPIPE ImportCredential "
    "InaccessibleDirectories InaccessiblePaths KeyringMode KillMode KillSignal LimitAS LimitCORE LimitCPU "
    "LimitDATA LimitFSIZE LimitLOCKS LimitMEMLOCK LimitMSGQUEUE LimitNICE LimitNOFILE LimitNPROC LimitRSS "
    "LimitRTPRIO LimitRTTIME LimitSIGPENDING LimitSTACK LoadCredential LoadCredentialEncrypted "
    "LockPersonality LogExtraFields LogFilterPatterns LogLevelMax LogNamespace LogRateLimitBurst "
    "LogRateLimitIntervalSec LogsDirectory LogsDirectoryAccounting LogsDirectoryMode LogsDirectoryQuota "
    "MemoryDenyWriteExecute MemoryKSM MemoryTHP MountAPIVFS MountFlags MountImagePolicy MountImages "
    "NUMAMask NUMAPolicy NetworkNamespacePath Nice NoExecPaths NoNewPrivileges OOMScoreAdjust PAMName "
    "PassEnvironment Personality PrivateBPF PrivateDevices PrivateIPC PrivateMounts PrivateNetwork "
    "PrivatePIDs PrivateTmp PrivateUsers ProcSubset ProtectClock ProtectControlGroups ProtectHome "
    "ProtectHostname ProtectKernelLogs ProtectKernelModules ProtectKernelTunables ProtectProc "
    "ProtectSystem ReadOnlyDirectories ReadOnlyPaths ReadWriteDirectories ReadWritePaths RemoveIPC "
    "RestartKillSignal RestrictAddressFamilies RestrictFileSystems RestrictNamespaces RestrictRealtime "
    "RestrictSUIDSGID RootDirectory RootEphemeral RootHash RootHashSignature RootImage RootImageOptions "
    "RootImagePolicy RootMStack RootVerity RuntimeDirectory RuntimeDirectoryMode RuntimeDirectoryPreserve "
    "SELinuxContext SecureBits SendSIGHUP SendSIGKILL SetCredential SetCredentialEncrypted "
    "SetLoginEnvironment SmackProcessLabel StandardError StandardInput StandardInputData StandardInputText "
    "StandardOutput StateDirectory StateDirectoryAccounting StateDirectoryMode StateDirectoryQuota "
    "SupplementaryGroups SyslogFacility SyslogIdentifier SyslogLevel SyslogLevelPrefix "
    "SystemCallArchitectures SystemCallErrorNumber SystemCallFilter SystemCallLog TTYColumns TTYPath "
    "TTYReset TTYRows TTYVHangup TTYVTDisallocate TemporaryFileSystem TimeoutCleanSec TimerSlackNSec UMask "
    "UnsetEnvironment User UserNamespacePath UtmpIdentifier UtmpMode WatchdogSignal WorkingDirectory";
/* systemd.resource-control(5). */
static const char resource_names[] =
    "AllowedCPUs AllowedMemoryNodes BPFProgram BindNetworkInterface BlockIOAccounting BlockIODeviceWeight "
    "BlockIOReadBandwidth BlockIOWeight BlockIOWriteBandwidth CPUAccounting CPUPressureThresholdSec "
    "CPUPressureWatch CPUQuota CPUQuotaPeriodSec CPUSetPartition CPUShares CPUWeight CoredumpReceive "
    "DefaultMemoryLow DefaultMemoryMin DefaultStartupMemoryLow Delegate DelegateSubgroup DeviceAllow "
    "DevicePolicy DisableControllers IOAccounting IODeviceLatencyTargetSec IODeviceWeight "
    "IOPressureThresholdSec IOPressureWatch IOReadBandwidthMax IOReadIOPSMax IOWeight IOWriteBandwidthMax "
    "IOWriteIOPSMax IPAccounting IPAddressAllow IPAddressDeny IPEgressFilterPath IPIngressFilterPath "
    "ManagedOOMMemoryPressure ManagedOOMMemoryPressureDurationSec ManagedOOMMemoryPressureLimit "
    "ManagedOOMPreference ManagedOOMSwap MemoryAccounting MemoryHigh MemoryLimit MemoryLow MemoryMax "
    "MemoryMin MemoryPressureThresholdSec MemoryPressureWatch MemorySwapMax MemoryZSwapMax "
    "MemoryZSwapWriteback NFTSet OOMRules RestrictNetworkInterfaces Slice SocketBindAllow SocketBindDeny "
    "StartupAllowedCPUs StartupAllowedMemoryNodes StartupBlockIOWeight StartupCPUShares StartupCPUWeight "
    "StartupIOWeight StartupMemoryHigh StartupMemoryLow StartupMemoryMax StartupMemorySwapMax "
    "StartupMemoryZSwapMax TasksAccounting TasksMax";
static const char socket_names[] =
    "Accept AcceptFileDescriptors Backlog BindIPv6Only BindToDevice Broadcast DeferAcceptSec DeferTrigger "
    "DeferTriggerMaxSec DirectoryMode ExecStartPost ExecStartPre ExecStopPost ExecStopPre "
    "FileDescriptorName FlushPending FreeBind IPTOS IPTTL KeepAlive KeepAliveIntervalSec KeepAliveProbes "
    "KeepAliveTimeSec ListenDatagram ListenFIFO ListenMessageQueue ListenNetlink ListenSequentialPacket "
    "ListenSpecial ListenStream ListenUSBFunction Mark MaxConnections MaxConnectionsPerSource "
    "MessageQueueMaxMessages MessageQueueMessageSize NoDelay PassCredentials PassFileDescriptorsToExec "
    "PassPIDFD PassPacketInfo PassSecurity PipeSize PollLimitBurst PollLimitIntervalSec Priority "
    "ReceiveBuffer RemoveOnStop ReusePort SELinuxContextFromNet SendBuffer Service SmackLabel "
    "SmackLabelIPIn SmackLabelIPOut SocketGroup SocketMode SocketProtocol SocketUser Symlinks "
    "TCPCongestion TimeoutSec Timestamping Transparent TriggerLimitBurst TriggerLimitIntervalSec Writable "
    "XAttrAccept XAttrEntryPoint XAttrListen";
static const char mount_names[] =
    "DirectoryMode ForceUnmount LazyUnmount Options ReadWriteOnly SloppyOptions TimeoutSec Type What "
    "Where";
static const char swap_names[] = "Options Priority TimeoutSec What";
static const char automount_names[] = "DirectoryMode ExtraOptions TimeoutIdleSec Where";
static const char timer_names[] =
    "AccuracySec DeferReactivation FixedRandomDelay OnActiveSec OnBootSec OnCalendar OnClockChange "
    "OnStartupSec OnTimezoneChange OnUnitActiveSec OnUnitInactiveSec Persistent RandomizedDelaySec "
    "RandomizedOffsetSec RemainAfterElapse Unit WakeSystem";
static const char path_names[] =
    "DirectoryMode DirectoryNotEmpty MakeDirectory PathChanged PathExists PathExistsGlob PathModified "
    "TriggerLimitBurst TriggerLimitIntervalSec Unit";
static const char slice_names[] = "ActivatingConcurrencyMax ConcurrencyHardMax ConcurrencySoftMax";
static const char install_names[] = "Alias Also DefaultInstance RequiredBy UpheldBy WantedBy";
/* Options of [Unit] that [Service] accepts for the sake of older files. */
static const char old_service_names[] =
    "FailureAction RebootArgument StartLimitAction StartLimitBurst StartLimitInterval";

#define LISTS_MAX 4

static const struct section {
    const char *name;
    const char *suffix; /* Of the only type of units that has it; NULL: all have it. */
    const char *lists[LISTS_MAX];
} sections[] = {
    {"Unit", NULL, {unit_names}},
    {"Service", ".service", {service_names, process_names, resource_names, old_service_names}},
    {"Socket", ".socket", {socket_names, process_names, resource_names}},
    {"Mount", ".mount", {mount_names, process_names, resource_names}},
    {"Swap", ".swap", {swap_names, process_names, resource_names}},
    {"Automount", ".automount", {automount_names}},
    {"Timer", ".timer", {timer_names}},
    {"Path", ".path", {path_names}},
    {"Slice", ".slice", {slice_names, resource_names}},
    {"Target", ".target", {NULL}},
    {"Device", ".device", {NULL}},
    {"Install", NULL, {install_names}},
};

static const struct section *find_section(const char *name)
{
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        if (streq(sections[i].name, name))
            return &sections[i];
    return NULL;
}

static bool is_for(const struct section *section, const char *unit)
{
    return section->suffix == NULL || unit == NULL || str_has_suffix(unit, section->suffix);
}

static bool has_option(const struct section *section, const char *name)
{
    for (size_t i = 0; i < LISTS_MAX && section->lists[i] != NULL; i++)
        if (text_has_word(section->lists[i], name))
            return true;
    return false;
}

/* Replaces *best by an option of the section that is nearer to 'name' than *least. */
static void find_nearer(const struct section *section, const char *name, unsigned *least, char **best)
{
    for (size_t i = 0; i < LISTS_MAX && section->lists[i] != NULL; i++)
        text_find_nearer(section->lists[i], name, least, best);
}

bool systemd_section_exists(const char *unit, const char *section)
{
    const struct section *found = find_section(section);

    return found != NULL && is_for(found, unit);
}

const char *systemd_section_resembles(const char *unit, const char *section)
{
    unsigned least = UINT_MAX;
    const char *best = NULL;

    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        if (is_for(&sections[i], unit) && str_is_nearer(section, sections[i].name, &least))
            best = sections[i].name;
    return best;
}

bool systemd_option_exists(const char *section, const char *name)
{
    const struct section *found = find_section(section);

    return found != NULL && has_option(found, name);
}

const char *systemd_option_home(const char *unit, const char *name)
{
    for (size_t i = 0; i < ARRAY_SIZE(sections); i++)
        if (is_for(&sections[i], unit) && has_option(&sections[i], name))
            return sections[i].name;
    return NULL;
}

char *systemd_option_resembles_in(const char *section, const char *name)
{
    const struct section *found = find_section(section);
    unsigned least = UINT_MAX;
    char *best = NULL;

    if (found != NULL)
        find_nearer(found, name, &least, &best);
    return best;
}

const char *systemd_option_section(const char *name)
{
    const char *section = systemd_option_home(".service", name);

    return section != NULL && !streq(section, "Install") ? section : NULL;
}

char *systemd_option_resembles(const char *name)
{
    unsigned least = UINT_MAX;
    char *best = NULL;

    find_nearer(find_section("Unit"), name, &least, &best);
    find_nearer(find_section("Service"), name, &least, &best);
    return best;
}
