<#
.SYNOPSIS
Installs pagi into the Windows Subsystem for Linux (WSL). There is no native Windows build.
.PARAMETER From
The folder or URL that holds the release. Default: beside this script, else the release it belongs to.
.PARAMETER Distribution
The WSL distribution to install into. Default: WSL's own default.
#>
param([string]$From, [string]$Distribution)

$ErrorActionPreference = 'Stop'
# Filled in when a release is packaged.
$release = '@URL@'

if (-not $From -and $PSScriptRoot -and (Test-Path -LiteralPath (Join-Path $PSScriptRoot 'install.sh'))) {
    $From = $PSScriptRoot
}
if (-not $From) { $From = $release }
if (-not $From -or $From.StartsWith('@')) { throw 'Name the folder or URL that holds the release with -From.' }

$wsl = @()
if ($Distribution) { $wsl = @('--distribution', $Distribution) }
$noWsl = "On Windows, pagi needs WSL with a Linux in it. Run 'wsl --install', restart, and try again."
if (-not (Get-Command wsl.exe -ErrorAction SilentlyContinue)) { throw $noWsl }
wsl.exe @wsl --exec true
if ($LASTEXITCODE -ne 0) { throw $noWsl }

Write-Output 'pagi has no native Windows build. Installing the Linux one into WSL.'
# install.sh does the work, and checks the archive's checksum.
if ($From -match '^https?://') {
    $work = New-Item -ItemType Directory -Path (Join-Path ([IO.Path]::GetTempPath()) "pagi-$(New-Guid)")
    try {
        $script = Join-Path $work.FullName 'install.sh'
        Invoke-WebRequest -UseBasicParsing -Uri "$($From.TrimEnd('/'))/install.sh" -OutFile $script
        wsl.exe @wsl --cd $work.FullName --exec sh install.sh $From
    } finally {
        Remove-Item -LiteralPath $work.FullName -Recurse -ErrorAction SilentlyContinue
    }
} else {
    # With a dot at the end, no backslash can escape the quote that PowerShell puts after the path.
    wsl.exe @wsl --cd (Join-Path (Convert-Path -LiteralPath $From) '.') --exec sh install.sh .
}
if ($LASTEXITCODE -ne 0) { throw 'pagi was not installed. The lines above say why.' }
Write-Output "Type those commands in Linux. This opens it: wsl $wsl"
