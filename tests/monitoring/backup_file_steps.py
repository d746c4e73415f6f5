"""The steps of a working day that take a file out of a backup."""


def download_note(page):
    """Browses myweb's backup, and downloads /data/note. Test guests mount their disk at /data."""
    into = page.cluster.directory / "downloads"
    page.browser.execute_cdp_cmd("Browser.setDownloadBehavior",
                                 {"behavior": "allow", "downloadPath": str(into)})
    page.go("vm/myweb-database-1/backups")
    page.click("a[href^='#/files/']")
    page.shows("#files", "members/", "note")
    page.click("#files a[href*='members']")
    page.shows("#files", "myweb-database-1:/members")
    page.fill(path="/missing\n")
    page.shows("#files", "/missing", "does not have it")
    page.screenshot("backup-files-error")
    page.fill(path="/\n")
    page.click("[aria-label='Download note']")
    page.shows("#downloads", "was downloaded")
    page.screenshot("backup-files")
    page.wait_until(lambda: [file.read_text("utf-8").strip() for file in into.glob("note")]
                    == ["morning"], "the browser has saved the note")
    page.go("jobs")
    page.shows("#screen", "browsed backup")  # Leaving the screen has ended its job.
